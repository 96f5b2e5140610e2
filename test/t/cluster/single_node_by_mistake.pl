# A server that was meant to be one of several nodes, and by a typing error was not told of them, takes no writes into a
# store of its own.  Who wants it alone says so; who is alone already goes on.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, start => 0, secret => 0);
my $node = $cluster->node(1);
my $file = $node->data_dir . '/postgresql.conf';
my $secret = $cluster->write_secret(PostgreSQL::Test::Utils::tempdir() . '/secret', 'apple');
my $good = slurp_file($file);
my $port = PostgreSQL::Test::Cluster::get_free_port();

sub restart_with
{
	my ($settings) = @_;
	open my $handle, '>', $file or die "$file: $!";
	print $handle $good, $settings, "\n";
	close $handle;
	$node->restart;
	return;
}
$node->start;
is($cluster->try(1, 'CREATE EXTENSION paxoskv')->{state}, '00000', 'a server with its extension, and no command yet');

# ---------------------------------------------------------------- what is telling

my @mistakes = (
	[ "paxoskv.peer = '1=db1:7432,2=db2:7432'", qr/Unrecognized setting paxoskv\.peer\./ ],
	[ "paxoskv.node_id = 4", qr/paxoskv\.node_id is 4\./ ],
	[ "paxoskv.secret_file = '$secret'", qr/paxoskv\.secret_file is set\./ ],
	[ "paxoskv.listen = '127.0.0.1:$port'", qr/paxoskv\.listen is set\./ ],
	[ "paxoskv.peers = ','", qr/paxoskv\.peers is ","\./ ],
	[ "paxoskv.Peer = 'x'\npaxoskv.node_id = 4\npaxoskv.secret_file = '$secret'",
		qr/Unrecognized setting paxoskv\.Peer, paxoskv\.node_id is 4, paxoskv\.secret_file is set\./ ]);
for my $case (@mistakes)
{
	my ($settings, $detail) = @$case;
	my ($id) = $settings =~ /node_id = (\d+)/;
	$id //= 1;
	restart_with($settings);
	my $put = $cluster->wait_for('a refusal', sub {
			my $try = $cluster->try(1, "SELECT paxos_put('apple', 'green')");
			return $try->{state} eq '55000' && $try->{err} =~ /lists no nodes/ ? $try : $try->{ok} ? $try : undef;
		});
	$settings =~ s/\n/, /g;
	like($put->{err}, qr/DETAIL:  .*paxoskv\.peers lists no nodes, but other settings suggest a multi-node cluster\. $detail/,
		"$settings: no store of its own, and why");
	like($put->{err}, qr/HINT:  .*paxoskv\.peers = '$id=localhost:7432'/, '... with the way out');
}

# ---------------------------------------------------------------- the ways out

restart_with("paxoskv.node_id = 4\npaxoskv.secret_file = '$secret'\npaxoskv.peers = '4 = LOCALHOST:7432,'");
$cluster->wait_for('a put', sub { $cluster->try(1, "SELECT paxos_put('apple', 'green')")->{ok} });
is($cluster->get(1, 'apple'), 'green', 'named alone in paxoskv.peers it is a cluster of one');
restart_with("paxoskv.node_id = 4\npaxoskv.secret_file = '$secret'\npaxoskv.peer = 'x'");
$cluster->wait_for('a put', sub { $cluster->try(1, "SELECT paxos_put('apple', 'red')")->{ok} });
is($cluster->get(1, 'apple'), 'red', 'one that has formed goes on, whatever its settings say');
$cluster->wait_for('its status to name the mistake', sub { $cluster->status(1, 'detail') eq 'Unrecognized setting paxoskv.peer.' });
like(slurp_file($node->logfile), qr/a setting has no effect\n.*DETAIL:  Unrecognized setting paxoskv\.peer\./, '... and names the mistake');

done_testing();
