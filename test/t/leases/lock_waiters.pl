# H6: a session that waits in paxos_lock() does not hold back VACUUM, unless something may still use one of its snapshots.

use strict;
use warnings;

use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2);
my %cluster = map { $_ => $store->shard($_) } $store->names;
my $call = q{paxos_lock('queue', '1 h')};
my $count = q{query_to_xml('SELECT count(*) FROM garbage', true, false, '')};

$store->query($_, <<"SQL") for $store->names;
CREATE TABLE garbage (id int) WITH (autovacuum_enabled = off);
CREATE FUNCTION wrapper() RETURNS bigint LANGUAGE plpgsql STABLE AS \$\$
	DECLARE token bigint := $call; BEGIN RETURN (SELECT count(*) FROM garbage); END \$\$;
SELECT lo_create(4711);
SQL

sub wait_for_queue
{
	my ($n) = @_;
	$cluster{a}->wait_for("$n in the queue", sub { $store->query('a', 'SELECT count(*) FROM paxoskv.locks') == $n });
	return;
}

sub is_vacuumed { return $store->query($_[0], "VACUUM garbage;\nSELECT pg_relation_size('garbage')") == 0; }

# Runs the statements in one shard, the last of which waits.  Deletes rows in all shards meanwhile, and calls $check before the wait ends.
sub while_waiting
{
	my ($shard, $statements, $check) = @_;
	my @first = @$statements;
	my $last = pop @first;
	my $waiter = $cluster{$shard}->patient_client(1);
	my $token = $store->query('a', "SELECT $call");
	$store->query($_, 'INSERT INTO garbage SELECT generate_series(1, 100)') for $store->names;
	$waiter->ask($_) for @first;
	$waiter->send($last);
	wait_for_queue(2);
	$store->query($_, 'DELETE FROM garbage') for $store->names;
	$check->();
	$store->query('a', "SELECT paxos_end_lease($token)");
	is(($cluster{$shard}->answers_of($waiter))[0]{state}, '00000', '... and gets the lock');
	$store->query('a', 'SELECT count(paxos_end_lease(token)) FROM paxoskv.locks');
	$waiter->close;
	return;
}

for my $shard ($store->names)
{
	for my $statements (
		["SELECT $call"],
		["SELECT * FROM $call AS result"],
		[ 'BEGIN', 'SELECT count(*) FROM pg_class', 'SAVEPOINT s', "SELECT $call" ],
		[ 'BEGIN', 'PREPARE p AS SELECT * FROM paxos_lock($1, $2)', q{EXECUTE p('queue', '1 h')} ])
	{
		while_waiting($shard, $statements, sub {
				# A waiter's snapshot counts for a moment each second, so one VACUUM can be unlucky.
				my $is_clean = eval { $cluster{a}->wait_for('VACUUM', sub { is_vacuumed('a') && is_vacuumed('b') }, 15); 1 };
				ok($is_clean, "in shard $shard, this does not hold back VACUUM: " . join '; ', @$statements);
			});
	}
	for my $statements (
		[ 'BEGIN', 'DECLARE c CURSOR FOR TABLE garbage', "SELECT $call" ],
		[ 'BEGIN', 'SELECT pg_export_snapshot()', "SELECT $call" ],
		[ 'BEGIN', q{SELECT paxos_lock(left('queue' || lo_open(4711, 262144), 5), '1 h')} ],
		['SELECT * FROM wrapper()'],
		["SELECT $count FROM $call"],
		["SELECT * FROM ROWS FROM ($call, $count)"],
		["SELECT * FROM query_to_xml('TABLE garbage -- ' || $call, true, false, '')"])
	{
		while_waiting($shard, $statements,
			sub { ok(!is_vacuumed($shard), "in shard $shard, this keeps its rows: " . join '; ', @$statements); });
	}

	my $token = $store->query('a', "SELECT $call");
	my $session = $cluster{$shard}->patient_client(1);
	$store->query($shard, 'INSERT INTO garbage VALUES (1)');
	$session->ask($_) for 'BEGIN', 'SAVEPOINT s', q{SET statement_timeout = '300ms'};
	like($session->ask("SELECT $call")->{state}, qr/^(?:57014|40003)$/, 'a wait is canceled');
	$session->ask($_) for 'ROLLBACK TO s', 'DECLARE c CURSOR FOR TABLE garbage';
	$store->query($shard, 'DELETE FROM garbage');
	ok(!is_vacuumed($shard), "... and the transaction's later snapshots count again");
	$session->close;
	wait_for_queue(1);
	$store->query('a', "SELECT paxos_end_lease($token)");
}

done_testing();
