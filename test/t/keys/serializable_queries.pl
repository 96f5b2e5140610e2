# A SERIALIZABLE transaction that queries keys and writes commits, unless keys have changed under it.

use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 2, conf => "paxoskv.in_transaction = join\nmax_prepared_transactions = 4\n");
my ($primary, $secondary) = ($cluster->primary, $cluster->secondaries);
$cluster->query($primary, "CREATE TABLE t (n int); SELECT paxos_define('CREATE TABLE t (id serial PRIMARY KEY, n int)')");
$cluster->query($_, 'SELECT paxos_sync(); SET paxoskv.new_objects = local; CREATE SCHEMA own CREATE TABLE t (n int)') for $cluster->ids;

my $query = 'SELECT count(*) FROM paxoskv.data';
my $put = "SELECT paxos_put('k', 'x')";
my %writes = (
	(map { ("table $_.t" => ["INSERT INTO $_.t (n) VALUES (1)"]) } qw(own public replicated)),
	'a deferred key' => [$put],
	'two phases' => [ $put, 'INSERT INTO own.t VALUES (1)' ]);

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

detects_changes($primary, $_, @{ $writes{$_} }) for sort keys %writes;

for my $schema (qw(own public replicated))
{
	for my $order ([ 0, 1 ], [ 1, 0 ])
	{
		my @clients = (begin($primary, $query, @{ $writes{"table $schema.t"} }), begin($primary, "TABLE $schema.t", $put));
		is(commit(@clients[@$order]), '00000 40001', "no write skew between keys and $schema.t, in order @$order");
	}
	is($cluster->try($primary, "SET default_transaction_isolation = serializable; INSERT INTO $schema.t (n) $query")->{err}, '', 'a single statement commits');
}

my @outcomes;
for (1 .. 10)
{
	my @clients = map { begin($_, $query, "SELECT paxos_put('doctor $_', 'off')") } $cluster->ids;
	$_->send('COMMIT') for @clients;
	push @outcomes, join ' ', sort map { $_->{state} } $cluster->answers_of(@clients);
}
is_deeply(\@outcomes, [ ('00000 40001') x 10 ], 'of two simultaneous commits on different nodes, one fails');

$cluster->node($secondary)->append_conf('postgresql.conf', 'paxoskv.watch_buffer = 0');
$cluster->node($secondary)->restart;
$cluster->wait_until_formed;
detects_changes($secondary, 'without a watch buffer', @{ $writes{'table own.t'} });

done_testing();
