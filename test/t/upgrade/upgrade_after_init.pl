# A cluster of keys and one in physical mode, which "paxosctl init" and "join" of the previous release have made with default settings, are
# upgraded under load.  The backups that were taken before that are then restored with this version.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Physical;
use PaxosKV::Repository;
use PaxosKV::Setup;
use PaxosKV::Soak qw(succeed);
use PaxosKV::Workload;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

@PhysicalSetup::ISA = qw(PaxosKV::Physical PaxosKV::Setup);
my $keys = "SELECT key, value FROM paxos_prefix(''); SELECT key, revision, value FROM paxos_history(prefix => 'kept')";
my $fill = "SELECT paxos_keep_history('kept', '1 day'); SELECT paxos_put('kept', n::text) FROM generate_series(1, 3) AS n;"
  . "SELECT paxos_put('expiring', 'x', ttl => '1 day')";

sub join_others
{
	my ($cluster) = @_;
	for my $id (2, 3)
	{
		$cluster->plain_server($id);
		succeed($cluster->set_up($id, 'join', '--yes'));
	}
	return;
}

sub restart_with_new_version
{
	my ($cluster, $workload) = @_;
	is($cluster->query(1, "SELECT extversion FROM pg_extension WHERE extname = 'paxoskv'"), '0.7.0', 'the cluster runs the previous release');
	for my $id (3, 2, 1)
	{
		$workload->make_progress(10);
		$cluster->restart_with(undef, $id);
		$cluster->wait_for("node $id to rejoin", sub { $cluster->try($id, "SELECT bool_and(connected) FROM paxoskv.nodes")->{out} eq 't' });
	}
	return $workload->make_progress(10);
}

subtest 'keys' => sub {
	my $cluster = PaxosKV::Setup->new(install_path => $released);
	my $backup = PostgreSQL::Test::Utils::tempdir() . '/backup';
	$cluster->plain_server(1);
	succeed($cluster->set_up(1, 'init', '--yes'));
	join_others($cluster);
	$cluster->query($_, 'CREATE ROLE app LOGIN IN ROLE paxoskv_writer, paxoskv_locker') for 1 .. 3;
	$cluster->query(1, $fill);
	my $backed_up = $cluster->query(1, $keys);
	succeed($cluster->ctl(1, 'backup', $backup));

	my $workload = PaxosKV::Workload->new($cluster, table => undef);
	$workload->start;
	restart_with_new_version($cluster, $workload);
	$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 1 .. 3;
	$workload->stop_and_check;
	comes_to_be_healthy($cluster, 1, 'the upgraded cluster is healthy');
	is($cluster->agreeing(1), 3, 'the state hashes agree');
	$cluster->discard;

	my $new = PaxosKV::Setup->new;
	$new->plain_server(1);
	succeed($new->set_up(1, 'init', '--yes'));
	$new->expect_snapshot(1);
	succeed($new->ctl(1, 'restore', $backup));
	is($new->query(1, $keys), $backed_up, 'the old backup is restored');
};

subtest 'physical mode' => sub {
	my $cluster = bless PaxosKV::Setup->new(physical => 1, install_path => $released), 'PhysicalSetup';
	my $repository = PaxosKV::Repository->new;
	my $contents = "$keys; TABLE counters ORDER BY 1; SELECT * FROM accounts WHERE balance <> 0 ORDER BY 1";
	$cluster->plain_server(1, "listen_addresses = '127.0.0.1'", 'archive_mode = on', "archive_command = '" . $repository->archive_command . "'");
	$repository->run($cluster->node(1), 'stanza-create');
	succeed($cluster->set_up(1, 'init', '--physical', '--yes'));
	join_others($cluster);
	$cluster->query(1, "CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app; $fill");

	my $workload = PaxosKV::Workload->new($cluster);
	$workload->start;
	$repository->run($cluster->node(1), 'backup', '--start-fast');
	$cluster->query(1, "SELECT pg_create_restore_point('before the upgrade')");
	restart_with_new_version($cluster, $workload);
	$cluster->query($cluster->settle, 'ALTER EXTENSION paxoskv UPDATE');
	$workload->stop_and_check;
	my $primary = $cluster->settle;
	comes_to_be_healthy($cluster, $primary, 'the upgraded cluster is healthy');
	my $archived = $cluster->query($primary, $contents);
	$repository->archive_all($cluster->node($primary));
	$cluster->kill($_) for 1 .. 3;

	$repository->restore($cluster->node(1));
	succeed($cluster->set_up(1, 'init', '--physical', '--yes'));
	is($cluster->query(1, $contents), $archived, 'the old backup is restored, with the WAL of both versions');

	$repository->restore($cluster->node(1), '--type=name', "--target='before the upgrade'", '--target-action=promote');
	succeed($cluster->set_up(1, 'init', '--physical', '--yes'));
	is($cluster->query(1, "SELECT sum(balance), paxos_get('kept') FROM accounts"), '0|3', '... and to a point before the upgrade');
};

done_testing();
