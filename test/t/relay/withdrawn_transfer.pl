# A transfer that is canceled or times out does not take place afterwards, unless its error says that it may (M37).

use strict;
use warnings;

use IO::Select;
use PaxosKV::Moving qw(ask);
use PaxosKV::Serving qw(LOGICAL PHYSICAL);
use PaxosKV::Wire qw(query);
use Test::More;

# The leadership, the term and the drain must not time out while a worker is suspended.
my $cluster = PaxosKV::Serving->moving(conf => "paxoskv.election_timeout = '5s'\npaxoskv.primary_timeout = '120s'\npaxoskv.commit_timeout = '300s'\n");
my $unknown = qr/\|.*node 2 may still become the primary/;

sub error_of { return join '|', @{ $_[0]->await }{qw(state detail)}; }
sub key { return $cluster->query(3, "SELECT $_[0] FROM paxoskv.kv WHERE key = 'primary/$_[1]'"); }
sub await_withdrawal { return $cluster->wait_for('the withdrawal', sub { !key(value => 'successor') }); }

sub send_transfer
{
	my (%settings) = @_;
	my $caller = PaxosKV::Wire->new($cluster->node(3), %settings);
	$cluster->query(3, 'SELECT paxos_sync()');
	my $earlier = key(revision => 'successor');
	$caller->send(query('SELECT paxos_transfer_primary(2)'));
	$cluster->wait_for('the request', sub { key(revision => 'successor') ne $earlier });
	return $caller;
}

# Ends the transaction that holds up a transfer, and gives the primary time to act on that.
sub primary_after
{
	my ($blocker) = @_;
	ask($blocker, $_) for 'ROLLBACK', 'SELECT pg_sleep(2)';
	return ask($blocker, 'SHOW paxoskv.node_id');
}

# These suspend the logical engine's workers, or need a leader that is not the primary.
sub logical_subtest { return PHYSICAL || subtest(@_); }

subtest 'a cancel during the drain' => sub {
	my ($blocker, $caller) = $cluster->begin_drain(1, 2);
	$caller->cancel;
	is(error_of($caller), '57014|', 'withdraws the transfer');
	is(primary_after($blocker), 1, '... and the primary stays');
};

subtest 'a successor that is slow to be promoted' => sub {
	plan skip_all => 'slow_successor.pl tests this for the logical engine' if LOGICAL;
	my $caller = PaxosKV::Wire->new($cluster->node(3));
	$cluster->suspend_at(2, 'promotion');
	$caller->send(query('SELECT paxos_transfer_primary(2)'));
	$cluster->wait_until_suspended(2);
	$caller->cancel;
	like(error_of($caller), qr/^40003$unknown/, 'leaves the outcome of a canceled call unknown');
	$cluster->resume(2);
	is($cluster->settle, 2, '... and the transfer takes place');
	$cluster->transfer(1);
};

logical_subtest 'a primary that is slow to apply the withdrawal' => sub {
	my ($blocker, $former) = $cluster->begin_drain(1, 2);
	my $later = send_transfer();
	$cluster->suspend_worker(1, 'apply worker');
	$later->cancel;
	await_withdrawal();
	ok(!IO::Select->new(map { $_->{socket} } $former, $later)->can_read(1), 'both callers wait for it');
	$cluster->resume(1);
	is(error_of($later), '57014|', 'then one call is canceled');
	like(error_of($former), qr/^55000\|.* The primary and its sessions are unchanged/, '... and the other fails');
	is(primary_after($blocker), 1, '... and the primary stays');
};

logical_subtest 'a withdrawal after the primary has decided to release its term' => sub {
	my ($blocker, $caller) = $cluster->begin_drain(1, 2);
	$cluster->suspend_at(1, 'term_ending');
	$blocker->send(query('ROLLBACK'));
	$cluster->wait_until_suspended(1);
	$caller->cancel;
	await_withdrawal();
	$cluster->resume(1);
	$blocker->await;
	like(error_of($caller), qr/^40003$unknown/, 'leaves the outcome unknown');
	is(ask($blocker, 'SHOW paxoskv.node_id'), 2, '... and the transfer takes place');
	$cluster->transfer(1);
};

logical_subtest 'a primary that does not confirm the withdrawal' => sub {
	$cluster->suspend_worker(1, 'term keeper');
	like(error_of(send_transfer('paxoskv.commit_timeout' => '5s')), qr/^40003$unknown/, 'a timeout leaves the outcome unknown');
	$cluster->resume(1);
};

logical_subtest 'a cancel while the leadership moves' => sub {
	$cluster->query(1, 'SELECT paxos_alter_node(1, preference => 1)');
	$cluster->transfer($_) for 2, 1;
	$cluster->query(1, 'SELECT paxos_transfer_leader(1)');
	my $caller = PaxosKV::Wire->new($cluster->node(3));
	my $start = ask($caller, 'SELECT paxos_sync()');
	my $earlier = key(revision => 'successor');
	$cluster->suspend_worker(1, 'apply worker');
	$caller->send(query('SELECT paxos_transfer_primary(2)'));
	$cluster->wait_for('the call', sub { $cluster->query(3, "SELECT count(*) FROM paxoskv.kv WHERE key ~ '(leader|successor)\$' AND revision > $start") });
	$caller->cancel;
	like(error_of($caller), qr/^40003\|/, 'ends the call with an unknown outcome');
	$cluster->resume(1);
	is(key(revision => 'successor'), $earlier, '... before it requests the transfer');
	$cluster->comes_to_show(3, 'SELECT leader_id FROM paxos_status()', 2, '... but the leadership still moves');
};

logical_subtest 'a term that ends during the transfer' => sub {
	# In a new term, node 2 cannot have reported that it is ready.
	$cluster->transfer($_) for 3, 1;
	$cluster->suspend_worker(2, 'term keeper');
	my $caller = send_transfer();
	$cluster->query(1, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'paxoskv term keeper'");
	is(error_of($caller), '55000|', 'makes the call fail');
	isnt($cluster->wait_for_leader, 2, '... and take the leadership from its successor');
	$cluster->resume(2);
};

logical_subtest 'a transfer that has overridden the preferences' => sub {
	$cluster->query(1, "SELECT paxos_alter_node($_, preference => $_)") for 3, 2;
	$cluster->transfer($_) for 3, 1;
	my ($blocker, $caller) = $cluster->begin_drain(1, 2);
	$caller->cancel;
	is(error_of($caller), '57014|', 'is canceled');
	is(primary_after($blocker), 1, '... and the primary stays');
	is($cluster->wait_for_leader, 1, '... and leads again');
};

subtest 'a caller that is terminated' => sub {
	$cluster->transfer(1);
	my ($blocker, $caller) = $cluster->begin_drain(1, 2);
	$cluster->query(2, 'SELECT pg_terminate_backend(' . $caller->pid . ')');
	like(error_of($caller), PHYSICAL ? qr/^57P01\|$/ : qr/^57P01$unknown/, 'withdraws the transfer, or learns that it continues');
	is(primary_after($blocker), 1, '... and in physical mode, the primary stays') if PHYSICAL;
	ask($blocker, 'ROLLBACK') if !PHYSICAL;
	$cluster->transfer(2);
};

done_testing();
