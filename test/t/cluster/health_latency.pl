# The default settings allow round trips of up to 300 ms, so such a cluster is healthy.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use POSIX ();
use PaxosKV::Cluster;
use PaxosKV::Health;
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Test::More;
use Time::HiRes qw(time);

my $one_way_seconds = 0.14;

# Forwards connections from one port to another with a delay, until the test exits.
sub start_proxy
{
	my ($from, $to) = @_;
	my $listener = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$from", Listen => 5, ReuseAddr => 1) or die "could not listen: $!";
	my $test = $$;
	return if fork // die "could not fork: $!";
	local $SIG{PIPE} = 'IGNORE';
	my $sockets = IO::Select->new($listener);
	my (%other, @queue);
	while (getppid == $test)
	{
		for my $socket ($sockets->can_read(0.005))
		{
			if ($socket == $listener)
			{
				my $client = $listener->accept or next;
				my $server = IO::Socket::INET->new("127.0.0.1:$to") or next;
				$_->setsockopt(IPPROTO_TCP, TCP_NODELAY, 1) for $client, $server;
				@other{ $client, $server } = ($server, $client);
				$sockets->add($client, $server);
			}
			elsif (sysread $socket, my $bytes, 65536)
			{
				push @queue, { due => time + $one_way_seconds, socket => $other{$socket}, bytes => $bytes };
			}
			else
			{
				$sockets->remove($socket);
				shutdown delete $other{$socket}, 2;
			}
		}
		while (@queue && $queue[0]{due} <= time)
		{
			my $packet = shift @queue;
			syswrite $packet->{socket}, $packet->{bytes};
		}
	}
	POSIX::_exit(0);
}

# With more than three voters, a follower's read takes two round trips (R4).
my $cluster = PaxosKV::Cluster->new(nodes => 5, start => 0);
for my $id ($cluster->ids)
{
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	$cluster->node($id)->append_conf('postgresql.conf', "paxoskv.listen = '127.0.0.1:$port'");
	start_proxy($cluster->peer_port($id), $port);
}
$cluster->start($cluster->ids);
$cluster->create_extension($_) for $cluster->ids;
$cluster->wait_until_formed;

comes_to_be_healthy($cluster, $_, "node $_ finds the cluster healthy") for 1, 2;

done_testing();
