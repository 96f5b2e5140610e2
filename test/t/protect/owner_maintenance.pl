# The database's owner maintains its tables, and holds up no write of keys even beside an open transaction (W24).

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Physical;
use PaxosKV::Psql;
use Test::More;

my $cluster;

sub owner_session
{
	my $node = $cluster->node(1);
	my $client = PaxosKV::Psql->new(host => $node->host, port => $node->port, name => 1, user => 'app',
		psql => $node->installed_command('psql'), connect_timeout => $cluster->patience);
	$client->ask($_) for 'SET client_min_messages = error', @_;
	return $client;
}

# Commits the write while the statement waits or after it has ended, and returns the SQLSTATEs of both.
sub beside_reader
{
	my ($table, $statement, $write) = @_;
	my ($reader, $owner) = (owner_session('BEGIN', "SELECT FROM $table"), owner_session());
	my $writer = $cluster->client(1);
	$writer->ask("SET paxoskv.commit_timeout = '${\($cluster->patience / 5)}s'; SET paxoskv.in_transaction = 'join'; BEGIN; $write");
	my $pid = $owner->ask('SELECT pg_backend_pid()')->{value};
	$owner->send($statement);
	my $has_run = "query !~ 'pg_backend_pid' AND (state <> 'active' OR wait_event_type = 'Lock')";
	$cluster->wait_for("$statement to end or wait", sub { $cluster->query(1, "SELECT $has_run FROM pg_stat_activity WHERE pid = $pid") eq 't' });
	my $state = $writer->ask('COMMIT')->{state};
	$reader->ask('COMMIT');
	$state .= ' ' . $owner->await($cluster->patience)->{state};
	$owner->ask('ROLLBACK');
	return $state;
}

sub files { return split ' ', $cluster->query(1, "SELECT pg_relation_filenode(unnest('{own_pkey, other_pkey, paxoskv.kv_key}'::regclass[]))"); }

for my $mode (qw(Cluster Physical))
{
	$cluster = "PaxosKV::$mode"->new(nodes => 1);
	$cluster->query(1, "CREATE ROLE app LOGIN; SELECT paxos_put('k', 'first')") if $mode eq 'Cluster';
	$cluster->query(1, 'ALTER DATABASE postgres OWNER TO app; GRANT paxoskv_reader TO app; CREATE TABLE other (id int PRIMARY KEY)');
	owner_session('CREATE TABLE own (id int PRIMARY KEY)', 'CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id)');
	my $temporary = owner_session('CREATE TEMP TABLE mine (id int PRIMARY KEY)');
	for my $case (
		[ 'VACUUM (FULL, ANALYZE)', 'own other' ],
		[ 'VACUUM FULL paxoskv.kv', '' ],
		[ 'VACUUM FULL own, paxoskv.kv_key', 'own' ],
		[ 'REINDEX DATABASE postgres', 'own other' ],
		[ 'REINDEX (CONCURRENTLY, CONCURRENTLY off) DATABASE postgres', 'own other' ],
		map { [ $_, '' ] } 'VACUUM', 'CLUSTER', 'BEGIN \; ANALYZE')
	{
		my ($statement, $expected) = @$case;
		my @before = files();
		is(beside_reader('paxoskv.kv', $statement, "SELECT paxos_put('k', 'v')"), '00000 00000', "$mode: a write and $statement succeed");
		my @after = files();
		is(join(' ', map { (qw(own other kv))[$_] } grep { $before[$_] != $after[$_] } 0 .. 2), $expected, "... which rebuilds '$expected'");
	}
	my $owner = owner_session('RESET client_min_messages');
	like(join(' ', @{ $owner->ask('VACUUM FULL paxoskv.kv')->{rows} }), qr/WARNING: .*skipping "kv"/, 'a table that was named is skipped with a warning');
	is($owner->ask($_->[0])->{state}, $_->[1], "$_->[0] fails")
	  for [ 'REINDEX (TABLESPACE pg_default) DATABASE postgres', '42501' ], [ 'REINDEX DATABASE template1', '0A000' ],
	  [ 'DO $$BEGIN REINDEX DATABASE postgres; END$$', '25001' ], [ 'ALTER SCHEMA public RENAME TO mine', '42501' ];
	$cluster->query(1, 'REVOKE paxoskv_reader FROM app');
	ok(PostgreSQL::Test::Utils::run_log([ 'vacuumdb', '--quiet', $_, $cluster->node(1)->connstr('postgres') . ' user=app' ]), "vacuumdb $_ works")
	  for '--analyze', '--full';
	$cluster->stop(1);
}

done_testing();
