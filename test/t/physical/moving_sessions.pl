# When the primary fails, the tickets in the WAL tell a relay whether to acknowledge a request, to send it again, or to end the session (U22).

use strict;
use warnings;

use PaxosKV::Moving qw(ask check);
use PaxosKV::Physical;
use PaxosKV::Wire qw(message query statement sync);
use Test::More;

my $cluster = PaxosKV::Physical->new(database => 'shop', tls => 1, conf => "max_connections = 200\n");
my $insert = 'INSERT INTO t VALUES (<#>)';
my @lives = (after => [ 'SELECT 1' => 1 ]);
my @in_transaction = (before => ["BEGIN; $insert"]);
my $marked = qr/^ended 08006: .*effect outside/;
$cluster->change(q{
	CREATE TYPE mood AS ENUM ('good');
	CREATE TABLE parted (n int) PARTITION BY LIST (n);
	CREATE UNLOGGED TABLE staging PARTITION OF parted FOR VALUES IN (1);
	CREATE TABLE durable PARTITION OF parted DEFAULT;
	GRANT ALL ON parted, staging TO app;
	GRANT SET ON PARAMETER track_counts TO app});
$cluster->query(1, $cluster->query(1, "SELECT pg_get_functiondef('stall'::regproc)"), database => 'postgres');

my @cases = (
	'a commit that has arrived' => { chosen => $insert, answer => 'INSERT 0 1', @lives, rows => 1 },
	'... in the extended protocol' => { chosen => statement("$insert RETURNING n") . sync(), answer => '<#>', @lives, rows => 1 },
	'... of a transaction block' => { @in_transaction, chosen => 'COMMIT', answer => 'COMMIT', @lives, rows => 1 },
	'... of COPY' => { chosen => query('COPY t FROM STDIN') . message('d', "<#>\n") . message('c', ''), answer => 'COPY 1', rows => 1 },
	'... after an earlier one' => { before => [$insert], chosen => $insert, answer => 'INSERT 0 1', rows => 2 },
	'... with a statement after it' => { @in_transaction, chosen => "COMMIT; $insert", answer => qr/^ended 08006: .*its reply was lost/, rows => 1 },
	'a commit that has not arrived' => { unsent => $insert, answer => 'INSERT 0 1', @lives, rows => 1 },
	'... after an earlier one' => { before => [$insert], unsent => $insert, answer => 'INSERT 0 1', rows => 2 },
	'... of a transaction block' => { @in_transaction, unsent => 'COMMIT', answer => '40001', @lives, rows => 0 },
	'a running statement' => { stalled => "$insert RETURNING stall(1)", answer => 't', rows => 1 },
	'an open transaction' => { @in_transaction, after => [ $insert => '40001', ROLLBACK => 'ROLLBACK' ], rows => 0 },
	'an idle session' => { before => ["SET a.b = 'c'; PREPARE p(mood) AS SELECT \$1"], after => [ "EXECUTE p('good'); SHOW a.b" => 'good, c' ] },
	'a temporary table' => { before => ['CREATE TEMP TABLE own ()'], after => [ 'SELECT 1' => qr/^ended/ ] },
	(map { ($_ => { before => [$_], after => [ 'SELECT 1' => qr/^ended/ ] }) } 'INSERT INTO staging VALUES (1)', 'INSERT INTO parted VALUES (1)',
		'CREATE UNLOGGED TABLE "own <#>" AS SELECT'),
	'unlogged rows without statistics' => { before => [ 'SET track_counts = off', 'INSERT INTO staging VALUES (1)' ], after => [ 'SELECT 1' => qr/^ended/ ] },
	'a logged partition' => { before => ['INSERT INTO parted VALUES (2)'], @lives },
	'a notification' => { stalled => 'BEGIN; NOTIFY jobs; COMMIT; SELECT stall(1)', answer => $marked },
	'a key' => { login => { database => 'postgres' }, stalled => "BEGIN; SELECT paxos_put('<#>', ''); COMMIT; SELECT stall(1)", answer => $marked });

# One of the two nodes takes its sessions over.
my @sessions = $cluster->sessions([ 2, 3 ], @cases);
$cluster->crash(1, @sessions);
check('after a crash', @sessions);
is($cluster->query($cluster->primary, 'SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)'), 't', 'streaming is encrypted');

$cluster->start(1);
$cluster->settle;
$cluster->transfer(1);
$cluster->settle;
$cluster->survives_pgbench(
	'in two switchovers', [ '3 -M prepared', '3 -M simple' ],
	sub { $cluster->settle; $cluster->transfer(2) },
	sub { $cluster->settle; $cluster->transfer(1) });

# ---------------------------------------------------------------- transfers that wait

$cluster->settle;
my $blocker = $cluster->wire(1);
ask($blocker, 'BEGIN; INSERT INTO t VALUES (0)');
my $failure;
$cluster->wait_for('node 2 to be ready',
	sub { ($failure = $cluster->try(1, "SET paxoskv.commit_timeout = '500ms'; SELECT paxos_transfer_primary(2)", database => 'postgres'))->{err} !~ /cannot become/ });
like($failure->{err}, qr/55000: node 2 did not become the primary\nDETAIL:  Process ${\$blocker->pid} on node 1/, 'an open transaction makes a transfer fail');
is(ask($blocker, 'COMMIT'), 'COMMIT', '... and is not harmed');
like($cluster->try(2, 'SELECT paxos_transfer_primary(7)', database => 'postgres')->{err}, qr/not a member/, 'a stranger cannot become the primary');
is($cluster->login(3, 'user=app password=apple', 'SELECT paxos_transfer_primary(2)') =~ /permission denied/, 1, '... and an ordinary role cannot ask');
$cluster->query(1, 'GRANT EXECUTE ON FUNCTION paxos_transfer_primary TO app', database => 'postgres');
like(ask($cluster->wire(3, database => 'postgres'), 'SELECT paxos_transfer_primary(2)'), qr/^\d+$/, 'a relayed caller gets its answer from the former primary');

# ---------------------------------------------------------------- shutdowns

for my $mode (qw(smart fast immediate))
{
	my $primary = $cluster->settle;
	@sessions = $cluster->sessions([ $cluster->standbys ],
		'a running statement' => { stalled => "$insert RETURNING stall($primary)", answer => 't', rows => 1 },
		'an idle session' => { before => ["SET a.b = 'c'"], after => [ "$insert; SHOW a.b" => 'c' ], rows => 1 });
	$cluster->stall($primary, @sessions);
	$cluster->stop($primary, $mode);
	check("after a $mode shutdown", @sessions);
	ok(!$cluster->is_up($primary), '... the server stays down');
	$cluster->start($primary);
	$cluster->settle;
}

for (1 .. 3)
{
	my ($successor) = $cluster->standbys;
	$cluster->kill($successor);
	$cluster->query($cluster->primary, 'SELECT pg_sleep(1.1)');
	$cluster->start($successor);
	is($cluster->try($successor, "SELECT paxos_transfer_primary($successor)", database => 'postgres')->{err}, '', 'a node that has just started can take over');
	$cluster->settle;
}
unlike($cluster->rejoins($_, unless_diverged => 1), qr/clone/, "node $_ has made no needless clone") for $cluster->ids;

done_testing();
