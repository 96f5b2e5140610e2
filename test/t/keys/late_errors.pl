# Between a write's effect and the client's answer, no cancel or timeout says "not applied" (W19), on any path of the protocol.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Wire qw(query statement execute sync);
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "max_prepared_transactions = 2\n");

sub connection { return PaxosKV::Wire->new($cluster->node(1), @_); }
sub is_written { return $cluster->query(1, "SELECT '$_[0]' IN (SELECT key FROM paxoskv.data)") eq 't'; }

sub wait_until
{
	my ($wire, $condition) = @_;
	return $cluster->wait_for($condition, sub { $cluster->query(1, "SELECT $condition FROM pg_stat_activity WHERE pid = " . $wire->pid) eq 't' });
}

$cluster->put(1, 'first', 'write');
$cluster->query(1, <<'SQL');
CREATE TABLE own (n bigint);
CREATE TABLE gated (n bigint);
CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER gate AFTER INSERT ON gated INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION gate();
SQL

subtest 'statement_timeout expires between apply and the session waking up' => sub {
	my $join = 'SET paxoskv.in_transaction = join; BEGIN';
	my %cases = (
		'simple COMMIT' => [ "$join; SELECT paxos_put('simple COMMIT', '')", query('COMMIT') ],
		'joined key' => [ "$join; SELECT paxos_put('joined key', '')", statement('COMMIT'), sync() ],
		'two phases' => [ "$join; INSERT INTO own VALUES (1); SELECT paxos_put('two phases', '')", statement('COMMIT'), sync() ],
		'row limit' => [ '', statement("SELECT paxos_put('row limit', '')", rows => 1), sync() ],
		'unlogged error' => [ 'SET log_min_messages = panic', statement("SELECT paxos_insert('unlogged error', '')", rows => 1), sync() ],
		'no row limit' => [ '', statement("SELECT paxos_put('no row limit', '')"), sync() ]);
	my %wire = map { $_ => connection() } keys %cases;
	my $apply = $cluster->worker_pid(1, 'apply');
	my $chosen = $cluster->status(1, 'chosen_slot');
	my @pids = map { $_->pid } values %wire;
	my $pids = join ',', @pids;

	$wire{$_}->ask(query("$cases{$_}[0]; SET statement_timeout = '4s'")) for keys %cases;
	kill 'STOP', $apply;
	$wire{$_}->send(@{ $cases{$_} }[ 1 .. $#{ $cases{$_} } ]) for keys %cases;
	my $expired = sub { $cluster->query(1, "SELECT bool_and(now() > query_start + '4.2s') FROM pg_stat_activity WHERE pid IN ($pids)") eq 't' };
	$cluster->wait_for('the commands to be chosen', sub { $cluster->status(1, 'chosen_slot') >= $chosen + @pids || $expired->() });
	kill 'STOP', @pids;
	kill 'CONT', $apply;
	$cluster->wait_for('the timeouts', $expired);
	kill 'CONT', @pids;
	for my $case (sort keys %cases)
	{
		my $state = $wire{$case}->await->{state};
		# On a very slow machine the timeout comes before the command is submitted.
		like($state, is_written($case) ? qr/^(00000|40003)$/ : qr/^(57014|40003)$/, "$case: $state");
		is_deeply($wire{$case}->ask(query('SET statement_timeout = 0; SELECT 1'))->{values}, [1], '... and no error is left for the next statement');
	}
};

my $keeper = connection();
$keeper->ask(query('SELECT pg_advisory_lock(1)'));

# Sends the messages, which come to wait for the keeper, and interrupts them there.
sub interrupted
{
	my ($wire, $function, @messages) = @_;
	$wire->send(@messages);
	wait_until($wire, "wait_event = 'advisory'");
	$cluster->query(1, "SELECT $function(" . $wire->pid . ')');
	return $wire->await;
}

my $wait = 'SELECT pg_advisory_xact_lock(1)';
for my $case (
	[ 'at Sync', 'pg_cancel_backend', statement("INSERT INTO gated VALUES (paxos_put('a', ''))"), sync() ],
	[ 'at the commit of a simple query', 'pg_cancel_backend', query("INSERT INTO gated VALUES (paxos_put('a', ''))") ],
	[ 'later in the message', 'pg_cancel_backend', query("SELECT paxos_delete('a'); $wait") ],
	[ 'later in the pipeline', 'pg_cancel_backend', statement("SELECT paxos_put('b', '')"), statement($wait), sync() ],
	[ 'in the statement', 'pg_terminate_backend', query("SELECT paxos_put('a', ''), pg_advisory_xact_lock(1)") ])
{
	my ($where, $function, @messages) = @$case;
	my $answer = interrupted(connection(), $function, @messages);
	like("$answer->{state} $answer->{detail}", qr/^40003 .*already been applied, in slot \d+/, "$function() $where");
}
is(connection(lock_timeout => '10ms')->ask(query("SELECT paxos_put('a', ''), pg_advisory_xact_lock(1)"))->{state}, '40003', 'lock_timeout');

{
	my $wire = connection();
	$wire->ask(query('BEGIN'));
	$wire->ask(statement("SELECT CASE i WHEN 1 THEN paxos_put('a', '')::text ELSE pg_advisory_xact_lock(1)::text END FROM generate_series(1, 2) AS i",
			portal => 'p', rows => 1), sync());
	is(interrupted($wire, 'pg_cancel_backend', execute(portal => 'p'), sync())->{state}, '40003', 'a portal that is resumed after Sync');
	$wire->ask(query("ROLLBACK; SELECT paxos_put('a', '')"));
	is(interrupted($wire, 'pg_cancel_backend', query($wait))->{state}, '57014', 'after the answer, a cancel is an ordinary one');
	is($wire->ask(query("BEGIN; SET LOCAL paxoskv.in_transaction = 'join'; SELECT paxos_put('c', ''); COMMIT; SELECT 1 / 0"))->{state}, '22012',
		'the statement after COMMIT has its own error');
	$cluster->query(1, 'SELECT pg_terminate_backend(' . $wire->pid . ')');
	is($wire->await->{state}, '57P01', '... and so has the end of an idle session');
}

done_testing();
