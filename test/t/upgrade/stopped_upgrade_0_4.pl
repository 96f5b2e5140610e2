# A cluster of 0.4.0 with keys, a lease, grants and a quota is upgraded with all nodes stopped.
# Afterwards, the backup and the archive that 0.4.0 wrote are restored into new clusters.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $directory = PostgreSQL::Test::Utils::tempdir();
my ($backup, $archive) = ("$directory/old.pxb", "$directory/archive");

my $cluster = PaxosKV::Cluster->new(install_path => "$released/pg");
my $old_ctl = PaxosKV::Ctl->new($cluster);
is(($old_ctl->run('--version'))[1], "paxosctl 0.4.0\n", 'the client is that of the release');

# Writes through every running node.
my $writes = 0;

sub work
{
	my ($when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	for my $id ($cluster->up_ids)
	{
		$cluster->put($id, 'key ' . ++$writes, $when);
		is($cluster->query($id, q{SELECT count(*) FROM paxos_prefix('key ')}), $writes, "$when: node $id writes, and no key is lost");
	}
	return;
}

sub enforces_policy
{
	my ($of, $id, $when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @states = map { $of->answer($id, "SET ROLE app; SELECT paxos_put('$_', 'x', 'config')")->{state} } qw(app/1 other app/2);
	return is("@states", '00000 42501 53400', "$when: node $id enforces the grant and the quota");
}

my $create_role = 'CREATE ROLE app IN ROLE paxoskv_writer';
my $data = q{
	SELECT paxos_sync() > 0;
	SELECT partition, key, value, revision, create_revision, written_at FROM paxoskv.kv WHERE partition IN ('default', 'config') ORDER BY 1, 2};

# ---------------------------------------------------------------- all nodes run 0.4.0

$cluster->query($_, $create_role) for $cluster->ids;
$cluster->wait_until_connected(1);
$cluster->query(
	1, q{
	SELECT paxos_restrict('config');
	SELECT paxos_grant('app', 'read, write', 'config', 'app/');
	SELECT paxos_set_quota('config', max_keys => 1)});
my $lease = $cluster->query(1, q{SELECT paxos_lease('1 day')});
$cluster->query(1, "SELECT paxos_lease_put($lease, 'written by', '0.4.0', 'leased')");
work('before the upgrade');
enforces_policy($cluster, 1, 'before the upgrade');

like(join(' ', $old_ctl->run('backup', '--fast', $backup)), qr/^0 /, '0.4.0 takes a backup');
my $backed_up = $cluster->query(1, $data);
my $archiver = $old_ctl->start('archive', $archive);
$cluster->wait_for('the base backup', sub { () = glob "$archive/*.pxb" });
work('after the base backup');

# Node 3 will apply these entries of 0.4.0 with the new library, and the others will recover from a crash.
$cluster->query(1, 'GRANT ALL ON ALL FUNCTIONS IN SCHEMA public TO app');
$cluster->stop(3, 'immediate');
$cluster->wait_until_formed;
work('without one node');
$cluster->stop($_, 'immediate') for $cluster->up_ids;

# ---------------------------------------------------------------- this version

$cluster->restart_with(undef, $cluster->ids);
is($cluster->answer($_, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '00000', "node $_ updates the extension") for $cluster->ids;
$cluster->wait_until_formed;
work('after the upgrade');
enforces_policy($cluster, $_, 'after the upgrade') for $cluster->ids;
is($cluster->query(3, "SELECT ttl = '1 day', keys FROM paxoskv.leases WHERE lease = $lease"), 't|1', 'the lease has its key');
is($cluster->answer(1, 'SET ROLE app; SELECT paxos_trim()')->{state}, '42501', 'a blanket grant of 0.4.0 covers no administrative function');
is($cluster->answer(1, q{SET ROLE app; SELECT paxos_try_lock('job')})->{state}, '00000', '... but the others');

$cluster->query(2, 'SELECT paxos_resync()');
$cluster->kill(1);
$cluster->wait_until_formed;
work('after a snapshot and a failover');
$cluster->start(1);
$cluster->wait_until_formed;
is($cluster->agreeing(1), 3, 'the state hashes agree');

my $revision = $cluster->put(1, 'last', 'x');
my $archived = $cluster->query(1, $data);
$cluster->wait_for('the archiver', sub { $cluster->query(1, "SELECT revision >= $revision FROM paxoskv.archives") eq 't' });
$archiver->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the archiver of 0.4.0 has run throughout the upgrade');
is(scalar(() = glob "$archive/*.pxb"), 1, '... without needing another base backup');
$cluster->stop($_, 'immediate') for $cluster->ids;

# ---------------------------------------------------------------- restores

for my $case ([ backup => $backup, $backed_up ], [ archive => $archive, $archived ])
{
	my ($kind, $path, $expected) = @$case;
	my $restored = PaxosKV::Cluster->restored($path);
	$restored->query(1, $create_role);
	is($restored->query(1, $data), $expected, "the $kind of 0.4.0 is restored with its keys");
	enforces_policy($restored, 1, "restored $kind");
	$restored->stop(1);
}

done_testing();
