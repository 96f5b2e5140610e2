# A SERIALIZABLE transaction that queries keys and writes commits, unless keys have changed under it.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 2, conf => "paxoskv.in_transaction = join\nmax_prepared_transactions = 4\n");
$cluster->query($_, 'CREATE TABLE t (n int)') for $cluster->ids;

my $query = 'SELECT count(*) FROM paxoskv.data';
my $put = "SELECT paxos_put('k', 'x')";
my $insert = 'INSERT INTO t VALUES (1)';
my %writes = ('a table' => [$insert], 'a deferred key' => [$put], 'two phases' => [ $put, $insert ]);

sub begin
{
	my ($id, @statements) = @_;
	my $client = $cluster->client($id);
	$client->ask($_)->{state} eq '00000' or die "$_ failed" for 'SELECT paxos_sync()', 'BEGIN ISOLATION LEVEL SERIALIZABLE', @statements;
	return $client;
}

sub commit { return join ' ', map { $_->ask('COMMIT')->{state} } @_; }

sub detects_changes
{
	my ($id, $name, @statements) = @_;
	for my $case ([ '00000', "paxos_lease('1 h')" ], map { [ '40001', $_ ] } "paxos_put('a', '1')", "paxos_put('a', '2')", "paxos_delete('a')")
	{
		my $client = begin($id, $query, @statements);
		$cluster->query(3 - $id, "SELECT $case->[1]");
		is(commit($client), $case->[0], "$name: $case->[0] after $case->[1]");
	}
	return;
}

detects_changes(1, $_, @{ $writes{$_} }) for sort keys %writes;

for my $order ([ 0, 1 ], [ 1, 0 ])
{
	my @clients = (begin(1, $query, $insert), begin(1, 'TABLE t', $put));
	is(commit(@clients[@$order]), '00000 40001', "no write skew between keys and a table, in order @$order");
}
is($cluster->try(1, "SET default_transaction_isolation = serializable; INSERT INTO t $query")->{err}, '', 'a single statement commits');

my @outcomes;
for (1 .. 10)
{
	my @clients = map { begin($_, $query, "SELECT paxos_put('doctor $_', 'off')") } $cluster->ids;
	$_->send('COMMIT') for @clients;
	push @outcomes, join ' ', sort map { $_->{state} } $cluster->answers_of(@clients);
}
is_deeply(\@outcomes, [ ('00000 40001') x 10 ], 'of two simultaneous commits on different nodes, one fails');

$cluster->node(2)->append_conf('postgresql.conf', 'paxoskv.watch_buffer = 0');
$cluster->node(2)->restart;
$cluster->wait_until_formed;
detects_changes(2, 'without a watch buffer', $insert);

done_testing();
