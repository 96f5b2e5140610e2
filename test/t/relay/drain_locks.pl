# A transfer lets a transaction begin to write only if the drain is waiting for its locks (M40).

use strict;
use warnings;

use PaxosKV::Drain qw(enter_drain);
use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "paxoskv.commit_timeout = '300s'\n");
my ($primary, $secondary) = ($cluster->primary, $cluster->standbys);
my ($reader, $migration, $operator, $writer, $indirect, $holder, $waiter) = map { $cluster->patient_client($primary) } 1 .. 7;

$cluster->change('CREATE TABLE other ()');
enter_drain($cluster, $primary, sub { $operator->send("SELECT paxos_transfer_primary($secondary)") }, sub {
	$reader->ask($_) for 'BEGIN', 'TABLE t';
	$indirect->ask($_) for 'BEGIN', 'SELECT pg_advisory_xact_lock(1)';
	$reader->send('SELECT pg_advisory_xact_lock(1)');
	$holder->ask($_) for 'BEGIN', 'SELECT pg_advisory_xact_lock(2)';
	$waiter->send('SELECT pg_advisory_xact_lock(2)');
	$migration->send('ALTER TABLE t ADD b int');
	$cluster->comes_to_show($primary, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 3, 'DDL waits for a reader');
});
$writer->ask("SET statement_timeout = '1s'");
$cluster->wait_for('the drain', sub { $writer->ask('DELETE FROM other')->{state} eq '57014' });

# Clients that take turns with a lock would otherwise keep the drain from ending.
$holder->ask("SET LOCAL statement_timeout = '200ms'");
is($holder->ask('DELETE FROM other')->{state}, '57014', 'a transaction that blocks no writer may not write');
$holder->ask('ROLLBACK');

$indirect->ask("SET LOCAL statement_timeout = '10s'");
is($indirect->ask('DELETE FROM other')->{state}, '00000', 'one that blocks the reader may');
$indirect->ask('COMMIT');
$reader->await;

$reader->ask("SET LOCAL statement_timeout = '10s'");
is($reader->ask('INSERT INTO t VALUES (1)')->{state}, '00000', 'the reader may write during the drain');
$reader->ask('COMMIT');
is($operator->await->{state}, '00000', 'the transfer succeeds');
is($cluster->query($cluster->primary, 'TABLE t'), '1|', '... after both have committed');

done_testing();
