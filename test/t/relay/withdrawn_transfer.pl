# A transfer that is canceled or times out does not take place afterwards, unless its error says that it may (M37).

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Serving;
use PaxosKV::Wire qw(query);
use Test::More;

# The leadership, the term and the drain must not time out while a worker is suspended.
my $cluster = PaxosKV::Serving->moving(conf => "paxoskv.election_timeout = '5s'\npaxoskv.primary_timeout = '120s'\npaxoskv.commit_timeout = '300s'\n");
my $unknown = qr/\|.*node 2 may still become the primary/;

sub error_of { return join '|', @{ $_[0]->await }{qw(state detail)}; }

# Ends the transaction that holds up a transfer, and gives the primary time to act on that.
sub primary_after
{
	my ($blocker) = @_;
	ask($blocker, $_) for 'ROLLBACK', 'SELECT pg_sleep(2)';
	return ask($blocker, 'SHOW paxoskv.node_id');
}

subtest 'a cancel during the drain' => sub {
	my ($blocker, $caller) = $cluster->begin_drain(1, 2);
	$caller->cancel;
	is(error_of($caller), '57014|', 'withdraws the transfer');
	is(primary_after($blocker), 1, '... and the primary stays');
};

subtest 'a successor that is slow to be promoted' => sub {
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

subtest 'a caller that is terminated' => sub {
	$cluster->transfer(1);
	my ($blocker, $caller) = $cluster->begin_drain(1, 2);
	$cluster->query(2, 'SELECT pg_terminate_backend(' . $caller->pid . ')');
	is(error_of($caller), '57P01|', 'withdraws the transfer');
	is(primary_after($blocker), 1, '... and the primary stays');
	$cluster->transfer(2);
};

done_testing();
