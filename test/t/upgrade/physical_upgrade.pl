# A cluster of 0.7.0 in physical mode is upgraded node by node under load, with switchovers and a failover between the versions.  Afterwards,
# the standbys too know the cluster version, and refuse a node of 0.7.0 (X7).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Health;
use PaxosKV::Physical;
use PaxosKV::Wire qw(query);
use PaxosKV::Workload;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $cluster = PaxosKV::Physical->new(install_path => $released, conf => "log_statement = none\n");
my $workload = PaxosKV::Workload->new($cluster);
my $versions = q{SELECT max(key) FROM paxoskv.kv WHERE partition = 'paxoskv:cluster' AND key LIKE 'version/%'};

sub go_on { $cluster->settle; return $workload->make_progress(5); }
sub upgrade { $cluster->restart_with(undef, @_); return go_on(); }

sub switch_over
{
	my ($id, $name) = @_;
	$cluster->try($cluster->primary, "SELECT paxos_transfer_primary($id)");
	go_on();
	return is($cluster->primary, $id, $name);
}

# Returns "t" if a standby has served the read, and otherwise the SQLSTATE.
sub read_on
{
	my ($id, $mode) = @_;
	my $wire = PaxosKV::Wire->new($cluster->node($id), user => 'app', database => $cluster->database, 'paxoskv.standby_reads' => $mode);
	my $answer = $wire->login->{state} eq '00000' ? $wire->ask(query('SELECT pg_is_in_recovery()')) : $wire->login;
	return $answer->{values}[0] // $answer->{state};
}

sub refuses
{
	my ($id, $old, $name) = @_;
	return $cluster->comes_to_show($id, "SELECT connected, trouble ~ 'older than the cluster version' FROM paxoskv.nodes WHERE node_id = $old",
		'f|t', $name);
}

$workload->start;
go_on();
my $ctl = PaxosKV::Ctl->new($cluster);
$ctl->{program} = 'paxosctl';    # The current version is first in PATH.
like(join('|', $ctl->run($_)), qr/^0\|.* \| primary .*\(3 rows\)/s, "the current paxosctl shows the $_ of 0.7.0") for 'status', 'nodes';
upgrade(2);
comes_to_be_healthy($cluster, $_, "node $_ is healthy beside the other version") for 1, 2;
is(read_on(2, $_), 't', "a standby serves $_ reads under a primary of 0.7.0") for qw(bounded fresh);
switch_over(2, 'a primary of 0.7.0 hands over to an upgraded node');
switch_over(1, '... which hands back');

# Whichever node takes over runs the new version.
upgrade(3);
comes_to_be_healthy($cluster, 3, 'two upgraded nodes are healthy beside an old one');
$cluster->kill(1);
$cluster->primary(not => 1);
$cluster->start(1);
go_on();
isnt($cluster->primary, 1, 'an upgraded node replaces a primary of 0.7.0 that has crashed, which then follows it');

switch_over(1, 'the old node becomes the primary again');
upgrade(1);
$cluster->is_everywhere($versions, 'version/6', 'the cluster version stays until the extension is updated');
$cluster->change('ALTER EXTENSION paxoskv UPDATE');
$cluster->comes_to_show($_, $versions, 'version/8', "it then rises on node $_") for $cluster->ids;
$workload->stop_and_check;
my $primary = $cluster->settle;
my $contents = 'SELECT ARRAY(SELECT c FROM counters AS c ORDER BY 1), ARRAY(SELECT a FROM accounts AS a WHERE balance <> 0 ORDER BY 1)';
$cluster->is_everywhere($contents, $cluster->query($primary, $contents), 'all nodes have the same rows');
comes_to_be_healthy($cluster, $primary, 'the upgraded cluster is healthy');
is(read_on($_, 'fresh'), 't', "... and node $_ serves fresh reads") for $cluster->standbys;

# The standby restarts, so that it has not been the primary since its start.
my ($standby, $old) = $cluster->standbys;
$cluster->restart_with(undef, $standby);
$cluster->settle;
$cluster->restart_with($released, $old);
refuses($primary, $old, 'the primary refuses a node that was downgraded');
refuses($standby, $old, '... and so does a standby');
$cluster->restart_with(undef, $old);
$cluster->settle;

# Once the entry is gone from the log, only the saved control state has the version.
my $revision = $cluster->put($primary, 'last', 'x');
$cluster->wait_for('the log to be trimmed',
	sub { $cluster->put($primary, 'last', 'x'); $cluster->query($standby, "SELECT paxos_trim() > $revision") eq 't' });
$cluster->stop($_) for $standby, $old, $primary;
$cluster->restart_with(undef, $standby);
$cluster->restart_with($released, $old);
refuses($standby, $old, 'a standby remembers the version without the entry, and without a primary');
$cluster->restart_with(undef, $old, $primary);
$cluster->is_everywhere(q{SELECT value FROM paxoskv.kv WHERE key = 'last'}, 'x', 'the node rejoins once it is upgraded');

done_testing();
