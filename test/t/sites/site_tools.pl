# paxosctl, and the script by which pods set their own options.  The machine's label comes from a stand-in here;
# test/deploy/kubernetes reads it from a real API server.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Cluster;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 4);
my $options = 'SELECT state, zone, preference FROM paxoskv.nodes WHERE node_id = 4';

local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($cluster->node(4)->host, $cluster->node(4)->port, 'postgres');

sub paxosctl { my ($out, $err) = run_command([ $cluster->node(4)->config_data('--bindir') . '/paxosctl', '-At', @_ ]); return $out . $err; }

paxosctl(qw(members alter 4 --preference -3 --voter no --zone), "it's far");
$cluster->comes_to_show(4, $options, "replica|it's far|-3", 'paxosctl sets options');
is(paxosctl('zones'), "it's far|0|1|f|t\n|3|0|t|f", '... and shows the zones');
like(paxosctl(qw(members alter 4)), qr/needs --zone/, 'it asks for an option');
like(paxosctl(qw(members alter 4 --voter perhaps)), qr/invalid input syntax for type boolean/, '... and for a valid one');

my $programs = PostgreSQL::Test::Utils::tempdir();
append_to_file("$programs/machine-label", "#!/bin/sh\necho \"\$1-\$2\"\n");
chmod 0755, "$programs/machine-label";

sub as_pod
{
	my ($settings, @command) = @_;
	local %ENV = (%ENV, PATH => "$programs:$ENV{PATH}", POSTGRES_USER => $cluster->query(4, 'SELECT current_user'), POSTGRES_DB => 'postgres', %$settings);
	return join '', run_command([ "$ENV{TESTDIR}/docker/$command[0]", @command[ 1 .. $#command ] ]);
}

# The script does nothing while the node has no quorum, as at the start of an epoch.  So this repeats it, as the entry point does.
sub pod_comes_to_have
{
	my ($settings, $expected, $what) = @_;
	eval { $cluster->wait_for($what, sub { as_pod($settings, qw(members options)); $cluster->query(4, $options) eq $expected }) } or diag($@);
	return $cluster->comes_to_show(4, $options, $expected, $what);
}

my %pod = (PAXOSKV_VOTERS => 4, PAXOSKV_MACHINE => 'm', PAXOSKV_ZONE_LABEL => 'z', PAXOSKV_PREFERRED_ZONE => 'm-z');
pod_comes_to_have(\%pod, 'voter|m-z|1', 'a pod sets its own options');
is(as_pod(\%pod, qw(members options)), '', '... once');

paxosctl(qw(write-quorum 2));
is(paxosctl('write-quorum'), '4|2|3|2', 'paxosctl sets the write quorum');
$cluster->wait_until_equal;
$cluster->stop(1);
like((run_command([ $cluster->node(1)->config_data('--bindir') . '/paxoskv-log', 'list', $cluster->node(1)->data_dir . '/paxoskv/pgsql_tmp_log' ]))[0],
	qr/^cluster +\w+, epoch \d+\n(?:  node .*\n){4}write quorum +2$/m, 'paxoskv-log shows a configuration after the first');
$cluster->wait_for_leader(not => 1);
paxosctl(qw(write-quorum majority));
is(paxosctl('write-quorum'), '4|3|3|', '... and resets it');

pod_comes_to_have({ PAXOSKV_VOTERS => 3 }, 'replica|m-z|1', 'a pod beyond the number of voters becomes a replica');

# Version 0.3.0 of the extension lacks paxos_alter_node(), so the database's owner can create a function of that name.
my $old = PaxosKV::Cluster->new(nodes => 1);
$old->query(1, q{
	UPDATE pg_extension SET extversion = '0.3.0' WHERE extname = 'paxoskv';
	SELECT paxos_put('formed', 'yes');
	ALTER FUNCTION paxos_alter_node RENAME TO hidden;
	CREATE SEQUENCE calls;
	CREATE FUNCTION paxos_alter_node(int, zone text) RETURNS bigint RETURN nextval('calls')});
my %old_pod = (PGHOST => $old->node(1)->host, PGPORT => $old->node(1)->port, PAXOSKV_MACHINE => 'm', PAXOSKV_ZONE_LABEL => 'z');
like(as_pod(\%old_pod, qw(members options)), qr/ALTER EXTENSION paxoskv UPDATE/, 'a pod asks for the update of an old extension');
is($old->query(1, 'SELECT is_called FROM calls'), 'f', "... instead of calling someone else's function");

# ---------------------------------------------------------------- a container that is a shard by itself

my $store = PaxosKV::Shards->new(shards => 2, join => 0);
my $entrypoint = slurp_file("$ENV{TESTDIR}/docker/entrypoint");

# Runs the entrypoint's function as shard b, with the fixture's sockets in place of the containers' addresses.
sub join_store
{
	my ($own) = @_;
	my ($functions) = $entrypoint =~ /^(find_schema=.*?^with_schema\(\).*?\n)/ms;
	$functions .= join '', $entrypoint =~ /^((?:form_alone|join_store)\(\).*?^\}\n)/gms;
	local @ENV{qw(own first join_mark PAXOSKV_FIRST_SHARD PAXOSKV_SHARD)} = (
		(map { $_->node(1)->connstr('postgres') } $own, $store->shard('a')),
		PostgreSQL::Test::Utils::tempdir() . '/joining', map { "$_=" . $store->addresses($_) } qw(a b));
	my $psql = 'shard_psql() { psql -XqAtw -v ON_ERROR_STOP=1 "$@" -d "$([ -z "$PGHOST" ] && echo "$own" || echo "$first")"; }';
	return IPC::Run::run([ 'bash', '-c', "$functions$psql; join_store" ]);
}
ok($store->shard('b')->wait_for('the shard to join', sub { join_store($store->shard('b')) }), 'a shard of one node joins without having been written to');
is($store->query('b', 'SELECT state FROM paxoskv.stat_shard'), 'active', '... and is active');
my $emptied = $store->new_cluster('c');
ok(!join_store($emptied), 'a node that has lost its data does not join');
is($emptied->status(1, 'cluster_id'), '', '... nor does it form a second cluster');

done_testing();
