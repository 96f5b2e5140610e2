# A switchover waits for long transactions before it holds other sessions, ends none of them, and delays no login (M40).

use strict;
use warnings;

use PaxosKV::Drain qw(await_blocker enter_drain);
use PaxosKV::Moving qw(ask outcome);
use PaxosKV::Serving;
use PaxosKV::Wire qw(query);
use Test::More;

# A session that was held would not be let go before the test times out.
my $cluster = PaxosKV::Serving->moving(conf => "paxoskv.commit_timeout = '1h'\n");
my $insert = 'INSERT INTO t VALUES (1)';
sub inserts { return join ', ', map { ask($_, $insert) } @_; }
my $inserted = join ', ', ('INSERT 0 1') x 3;

subtest 'a long query' => sub {
	my @others = map { $cluster->wire($_) } 1 .. 3;
	my $report = $cluster->wire(3);
	my $pid = ask($report, 'SELECT pg_backend_pid()');
	$report->send(query('SELECT stall(1)'));
	$cluster->wait_for_sessions(1, "wait_event = 'PgSleep'", 1);
	my $caller = PaxosKV::Wire->new($cluster->node(2));
	$caller->send(query('SELECT paxos_transfer_primary(2) > 0'));
	await_blocker($cluster, 1, $pid);
	is(inserts(@others), $inserted, 'holds up no other session');
	my $error = $cluster->try(1, "SET paxoskv.commit_timeout = '2s'; SELECT paxos_transfer_primary(2)")->{err};
	like($error, qr/Process $pid on node 1 did not finish.*unchanged/, '... makes an impatient caller give up');
	outcome($caller);
	$caller->send(query('SELECT paxos_transfer_primary(2) > 0'));
	$report->cancel;
	is(outcome($report) . outcome($caller) . ask($report, 'SHOW paxoskv.node_id'), '57014t2', '... and moves when it has ended');
	$cluster->retire(1);
};

subtest 'logins during a drain' => sub {
	my ($blocker, $caller) = $cluster->begin_drain(2, 1);
	my @new = map { $cluster->wire($_, 'paxoskv.commit_timeout' => '30s') } 1 .. 3;
	is(join(' ', map { $_->login->{state} } @new), '00000 00000 00000', 'do not wait for it');
	$_->send(query('SHOW paxoskv.node_id')) for @new;
	ask($blocker, 'COMMIT');
	is(outcome($caller), 't', '... nor hold it up');
	$cluster->retire(2);
	is(outcome($_), 1, '... and their sessions move') for $cluster->survivors(@new);
};

subtest 'a long transaction that begins just before the drain' => sub {
	my @others = map { $cluster->wire($_) } 1 .. 3;
	my $late = $cluster->wire(1);
	my $caller = PaxosKV::Wire->new($cluster->node(2));
	$cluster->configure(1, "paxoskv.commit_timeout = '5s'");
	enter_drain($cluster, 1, sub { $caller->send(query('SELECT paxos_transfer_primary(2) > 0')) }, sub { ask($late, "BEGIN; $insert") });
	await_blocker($cluster, 1, $late->pid);
	is(inserts(@others), $inserted, 'makes the primary let the other sessions go on');
	is(ask($late, 'COMMIT') . ' ' . outcome($caller), 'COMMIT t', '... until it has committed');
};

done_testing();
