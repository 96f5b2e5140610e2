# A cluster of 0.4.0 is upgraded as docs/operating/upgrading.md describes, while clients use keys, a lock and both kinds of tables.
# A migration runs after each step.  No write may be lost or repeated, and no node may need a snapshot.

use strict;
use warnings;

use PaxosKV::Config;
use PaxosKV::Health;
use PaxosKV::Primary;
use PaxosKV::Workload;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => 'version 0.4.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Primary->new(install_path => "$released/pg", conf => "paxoskv.relay_roles = 'app'\nlog_statement = none");

# That version has no paxos_increment().  If an earlier attempt takes effect late, the division fails this one.
my $workload = PaxosKV::Workload->new(
	$cluster,
	key => sub { "SELECT (n::int + 1) / paxos_cas('$_[0]', n, (n::int + 1)::text)::int FROM paxos_get('$_[0]') AS n" },
	multiwriter => sub { "UPDATE replicated.counters SET n = n + 1 WHERE client = '$_[0]' RETURNING n" });

my @readiness_checks = grep { /^SELECT .*lag\w* > 100/ } PaxosKV::Config::code_lines('operating/failover');
is(scalar @readiness_checks, 2, 'the manual has two queries for a rolling restart');

sub finish_step
{
	$workload->migrate;
	$workload->make_progress(20);
	for my $id ($cluster->ids)
	{
		$cluster->wait_for("node $id to catch up", sub { $cluster->query($id, "@readiness_checks") eq '' });
	}
	return;
}

$cluster->query(
	$cluster->primary, q{
	SELECT paxos_put('key1', '0'), paxos_put('key2', '0');
	SELECT paxos_define('CREATE TABLE counters (client text PRIMARY KEY, n int)');
	INSERT INTO replicated.counters VALUES ('multiwriter1', 0), ('multiwriter2', 0)});
$cluster->query($_, 'SELECT paxos_sync(); GRANT USAGE ON SCHEMA replicated TO app; GRANT SELECT, UPDATE ON replicated.counters TO app')
  for $cluster->ids;
$workload->start;
finish_step();

for my $id ($cluster->secondaries, $cluster->primary)
{
	# The apply worker of 0.4.0 can crash while it exits.
	$cluster->expect($id, 'crash', like => qr/apply worker.*signal 11/, times => 1);
	$cluster->stop($id);
	$cluster->expect_no_more;
	$workload->make_progress(5);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	$cluster->wait_until_formed;
	finish_step();
}
for my $id ($cluster->ids)
{
	is($cluster->try($id, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $id updates the extension");
	finish_step();
}

comes_to_be_healthy($cluster, 1, 'the upgraded cluster is healthy');
$workload->stop_and_check;
$cluster->is_same_everywhere('after the upgrade');
is($cluster->agreeing(1), 3, 'the state hashes agree');
is($cluster->new_complaints, '', 'no node had to repair itself');

done_testing();
