# paxos_log() beside paxos_trim(): an entry of several pieces that is trimmed between two of them.  The reader goes on with
# the first entry that the log still has, whole, and says so.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "paxoskv.segment_size = '1MB'\n");
my $worker;

# A reader of that slot, held where it has asked for the entry's first piece and has not seen the answer.
sub reader_of
{
	my ($slot) = @_;
	my $client = $cluster->patient_client(1);
	my $pid = $client->ask('SELECT pg_backend_pid()')->{value};
	CORE::kill('STOP', $worker);
	$client->send("SELECT slot, length(value), md5(value) FROM paxos_log($slot, 1)");
	$cluster->wait_for('the reader to wait', sub {
			$cluster->query(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid AND state = 'active'") eq 'Extension';
		});
	CORE::kill('STOP', $pid);
	CORE::kill('CONT', $worker);
	return ($client, $pid);
}

# What then stands first is larger than the rest of what is being read, or smaller than what was read of it, or not there.
for my $case ([ 'a larger one', 300_000 ], [ 'a smaller one', 10 ], ['nothing'])
{
	my ($what, $size) = @$case;
	my $slot = $cluster->query(1, "SELECT paxos_put('read', repeat('r', 66000))");
	$worker = $cluster->worker_pid(1, 'consensus');
	my ($client, $pid) = reader_of($slot);
	my $first;
	$cluster->wait_for("the log to be trimmed past slot $slot",
		sub { ($first = $cluster->query(1, 'SELECT paxos_trim()')) > $slot });
	$cluster->query(1, "SELECT paxos_put('next', repeat('n', $size))") if $size;
	CORE::kill('CONT', $pid);
	my $answer = $client->await($cluster->patience);
	is($answer->{state}, '00000', "trimmed between two pieces, behind it $what: the reader ends well");
	is(join("\n", grep { /^\d+\t/ } @{ $answer->{rows} }),
		$cluster->query(1, "SELECT slot, length(value), md5(value) FROM paxos_log($first, 1)") =~ tr/|/\t/r,
		'... with the first entry that is left, whole');
	like("@{ $answer->{rows} }", qr/NOTICE:  this node's log begins at slot $first/, '... which it says');
	is($client->ask('SELECT pg_backend_pid()')->{value}, $pid, '... in a session that lives on');
}

done_testing();
