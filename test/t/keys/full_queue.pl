# Who waits for a place in a full queue is told at once when the node stops taking commands, and not at his deadline; who would
# wait for too long does not begin to.  Large commands wait in a line of their own, which goes on however somebody leaves it.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $places = 16;
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.queue_size = $places\nmax_connections = 60\n");
my $id = $cluster->wait_until_formed;
$cluster->put($id, 'before', 'value');

# The line is soon older than half of that timeout.
sub is_refused_at_once
{
	my ($what, $value) = @_;
	my $put;
	$cluster->wait_for("$what to be refused at once", sub {
			$put = $cluster->try($id, "SET paxoskv.commit_timeout = '200ms'; SELECT paxos_put('impatient', $value)");
			return $put->{err} =~ /this node is overloaded/;
		});
	is($put->{state}, '53000', "$what is refused at once behind a line that stands still");
	like($put->{err}, qr/was not applied and will not be/, '... and not in doubt');
	return;
}

# Nothing is applied on this node, so that those who have a place keep it.
my $end_hold = $cluster->hold_table($id, 'paxoskv.kv');
my @clients = map { $cluster->client($id) } 1 .. $places + 8;
# who waited for that would not come back before the test gives up
$clients[$_]->send("SET paxoskv.commit_timeout = '1h'; SELECT paxos_put('key $_', 'value')") for 0 .. $#clients;
$cluster->wait_for('all of them to wait', sub {
		$cluster->query($id, "SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%paxos_put(''key%' AND wait_event_type = 'Extension'
			AND pid <> pg_backend_pid()") == @clients;
	});
is_refused_at_once('a put', q{'value'});
$cluster->kill($_) for grep { $_ != $id } $cluster->ids;

my @refused;
$cluster->wait_for('8 of them to be refused', sub {
		push @refused, grep { defined } map { $_->await(0.01) } @clients;
		return @refused >= 8;
	});
is(scalar(grep { $_->{state} eq '53000' } @refused), 8, 'without a majority, those who wait for a place are refused');
like(join("\n", @{ $refused[0]{rows} }), qr/cannot reach a majority/, '... and told why');
like(join("\n", @{ $refused[0]{rows} }), qr/was not applied and will not be/, '... and what became of the command');

$cluster->start($_) for grep { $_ != $id } $cluster->ids;
$end_hold->();
$cluster->wait_until_formed;
$cluster->wait_until_equal;
is($cluster->query($id, "SELECT count(*) FROM paxoskv.data WHERE key LIKE 'key %'"), $places, 'the others are applied');

# 9 million bytes are under way, and 4 clients wait in line.
$end_hold = $cluster->hold_table($id, 'paxoskv.kv');
my $waiting = sub {
	return $cluster->query($id, "SELECT coalesce(string_agg(pid::text, ' ' ORDER BY query), '') FROM pg_stat_activity
		WHERE query LIKE '%paxos_put(''large %' AND wait_event_type = 'Extension' AND pid <> pg_backend_pid()");
};
my @large;
for my $n (1 .. 13)
{
	push @large, $cluster->client($id);
	$large[-1]->send(sprintf "SET paxoskv.commit_timeout = '1h'; SELECT paxos_put('large %02d', repeat('x', 1000000))", $n);
	$cluster->wait_for("client $n to wait", sub { split(' ', $waiting->()) == $n });
}
is_refused_at_once('a large put', q{repeat('x', 1000000)});
my @pids = split ' ', $waiting->();
$cluster->query($id, "SELECT pg_cancel_backend($pids[9]), pg_terminate_backend($pids[10])");
$cluster->wait_for('two to leave the line', sub { split(' ', $waiting->()) == 11 });
$end_hold->();
is($large[9]->await->{state}, '57014', 'the first in line is cancelled');
my @done;
$cluster->wait_for('the line to go on', sub {
		push @done, grep { defined } map { $_->await(0.01) } @large[ 0 .. 8, 11, 12 ];
		return @done == 11;
	});
is(scalar(grep { $_->{state} eq '00000' } @done), 11, '... its successor terminated, and the others are done');
$cluster->wait_until_equal;
is($cluster->query($id, "SELECT count(*) FROM paxoskv.data WHERE key LIKE 'large %'"), 11, '... and nothing else');
done_testing();
