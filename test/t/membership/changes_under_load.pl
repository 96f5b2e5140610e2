# Members come and go while clients write through the nodes that stay: no write fails there, and all of them are on every
# node afterwards.  Three become five and three again, then each of the three is replaced by an empty server.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Writers;
use Test::More;

# On a busy machine a majority that is slow is not to pass for one that is gone.
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.election_timeout = '10s'\n");
my $voters = q{SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM paxoskv.nodes WHERE state = 'voter'};
my @all_writers;

# Runs statements at once, { node => statement }, while clients write through the nodes that stay.
sub change
{
	my ($what, $stay, %statements) = @_;
	my $writers = PaxosKV::Writers->new($cluster, nodes => $stay);
	push @all_writers, $writers;
	$writers->run_until_done(@$stay);
	my %clients = map { $_ => $cluster->patient_client($_) } keys %statements;
	my %answers;
	$clients{$_}->send($statements{$_}) for keys %statements;
	$writers->run(5 * $cluster->patience, sub {
			$answers{$_} //= $clients{$_}->await(0) for keys %clients;
			return !grep { !defined $_ } values %answers;
		});
	is(join(' ', map { $answers{$_} ? $answers{$_}{state} : 'no answer' } keys %clients), join(' ', map { '00000' } keys %clients), $what)
	  or diag(map { "$_\n" } map { @{ $_->{rows} } } grep { defined $_ } values %answers);
	$writers->run_until_done(@$stay);
	ok($writers->finish, '... every write was answered');
	is_deeply([ map { keys %{ $writers->states($_) } } @$stay ], [ map { '00000' } @$stay ], "... and none failed on nodes @$stay");
	return;
}

# Each node has what was acknowledged, and nothing that was refused.
sub check_rows
{
	my ($what) = @_;
	my @ids = $cluster->ids;
	$cluster->wait_until_equal;
	is_deeply([ map { my $id = $_; map { $_->mistakes($id) } @all_writers } @ids ], [], "$what: nodes @ids have all that was written");
	is($cluster->query($ids[0], $voters), "@ids", '... and vote');
	return;
}

# ---- three, five, three

my %address = map { $_ => $cluster->new_server($_) } 4, 5;
change('two nodes are added through two others', [ 1, 2, 3 ], 1 => "SELECT paxos_add_node(4, '$address{4}')",
	3 => "SELECT paxos_add_node(5, '$address{5}')");
check_rows('five');
change('one of the new ones leads', [ 1 .. 5 ], 2 => 'SELECT paxos_transfer_leader(4)');
change('the leader goes, as it is asked to itself', [ 1, 2, 3, 5 ], 4 => 'SELECT paxos_remove_node(4)');
$cluster->forget_node(4);
change('another one goes', [ 1, 2, 3 ], 1 => 'SELECT paxos_remove_node(5)');
$cluster->forget_node(5);
check_rows('three again');

# ---- each of the three is another server in the end

$cluster->forget_node(1);
$address{1} = $cluster->new_server(1);
change('a lost disk: an empty server takes over its id', [ 2, 3 ], 2 => "SELECT paxos_replace_node(1, 1, '$address{1}')");
$address{6} = $cluster->new_server(6);
change('an empty server takes the place of one that runs', [ 1, 3 ], 3 => "SELECT paxos_replace_node(2, 6, '$address{6}')");
$cluster->forget_node(2);
$cluster->query(1, 'SELECT paxos_transfer_leader(3)');
$address{7} = $cluster->new_server(7);
change('and of the one that leads', [ 1, 6 ], 6 => "SELECT paxos_replace_node(3, 7, '$address{7}')");
$cluster->forget_node(3);
check_rows('three others');

done_testing();
