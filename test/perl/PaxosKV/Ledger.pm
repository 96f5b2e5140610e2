package PaxosKV::Ledger;

# Clients that write in all three ways at once: puts, transfers in a multi-writer table, and transfers in primary mode.  The ledger
# records when each write was sent and acknowledged, so it can tell whether a restored cluster is a state that the old one had.
#
#   my $ledger = PaxosKV::Ledger->new($cluster);    # a PaxosKV::Primary
#   $ledger->run(1);
#   my $begun = time;
#   ... take a backup while the clients run, and restore it into $new ...
#   is_deeply([ $ledger->anomalies($new, $revision, $begun) ], []);

use strict;
use warnings;

use List::Util qw(max);
use Time::HiRes qw(time);

use parent 'PaxosKV::Clients';

use constant ACCOUNTS => 50;

my @schemas = qw(public replicated);

sub new
{
	my ($class, $cluster) = @_;
	my $self = bless { cluster => $cluster, writes => {} }, $class;
	$cluster->query(
		$cluster->primary, qq{
		SET paxoskv.replicate_definitions = on;
		CREATE TABLE $_.accounts (id int PRIMARY KEY, balance int NOT NULL);
		CREATE TABLE $_.transfers (name text PRIMARY KEY, payer int, payee int, amount int);
		INSERT INTO $_.accounts SELECT generate_series(1, @{[ACCOUNTS]}), 0}) for @schemas;
	$self->{clients} = [ map { { kind => $_, free_at => 0 } } ('keys', @schemas) x 2 ];
	return $self;
}

sub statement
{
	my ($kind, $name) = @_;
	return "SELECT paxos_put('$name', '', partition => 'ledger')" if $kind eq 'keys';
	my $payer = 1 + int rand ACCOUNTS;
	my $payee = 1 + ($payer + int rand(ACCOUNTS - 1)) % ACCOUNTS;
	my $amount = 1 + int rand 9;
	return "WITH moved AS (UPDATE $kind.accounts SET balance = balance + CASE id WHEN $payer THEN -$amount ELSE $amount END "
	  . "WHERE id IN ($payer, $payee)) INSERT INTO $kind.transfers VALUES ('$name', $payer, $payee, $amount)";
}

# A client tries a random node after each error, which is also how it finds the primary.
sub send_next
{
	my ($self, $client) = @_;
	my @ids = $self->{cluster}->up_ids;
	$client->{psql} //= $self->{cluster}->client($ids[ rand @ids ]);
	my $name = "$client->{kind}-" . keys %{ $self->{writes} };
	# Errors are not classified here, so any write may have taken effect.
	$self->begin_write($client, $name, is_unknown => 1);
	$client->{psql}->send(statement($client->{kind}, $name));
	return;
}

sub judge
{
	my ($self, $client, $answer) = @_;
	if ($answer->{state} ne '00000')
	{
		@$client{qw(psql free_at)} = (undef, time + 0.1);
		return;
	}
	my $write = $client->{write};
	$write->{acknowledged} = $answer->{received};
	$write->{revision} = $answer->{value} if $client->{kind} eq 'keys';
	$self->{latest}{ $client->{kind} } = max($write->{sent}, $self->{latest}{ $client->{kind} } // 0);
	return;
}

# Returns when a new write of each kind has been acknowledged.
sub make_progress
{
	my ($self) = @_;
	my $begun = time;
	return $self->run_until('writes of each kind', sub { 3 == grep { $_ >= $begun } values %{ $self->{latest} } });
}

# ---------------------------------------------------------------- checking a restored cluster

sub wrong_balances
{
	my ($cluster, $id, $schema) = @_;
	my $correct = $cluster->query(
		$id, qq{
		SELECT count(*) FROM $schema.accounts
		WHERE balance = (SELECT coalesce(sum(CASE id WHEN payee THEN amount WHEN payer THEN -amount END), 0) FROM $schema.transfers)});
	return $correct == ACCOUNTS ? () : "only $correct balances in schema $schema match its transfers";
}

# Returns a line for each way in which the cluster differs from the old one at that revision.  It must have every write that was
# acknowledged before the given time, or before any write that it has was sent.
sub anomalies
{
	my ($self, $cluster, $revision, $not_before) = @_;
	my $writes = $self->{writes};
	my $id = $cluster->primary;
	$cluster->query($id, 'SELECT paxos_sync()');
	my %found = map { $_ => 1 } split /\n/,
	  $cluster->query($id, join ' UNION ALL ', q{SELECT key FROM paxoskv.kv WHERE partition = 'ledger'},
		map { "SELECT name FROM $_.transfers" } @schemas);
	my @present = grep { $found{ $_->{name} } } @$writes{ sort keys %$writes };
	$not_before = max($not_before, map { $_->{sent} } @present);
	return (map { wrong_balances($cluster, $id, $_) } @schemas),
	  $self->contradictions(\%found, sub { $_[0]{acknowledged} < $not_before || ($_[0]{revision} // 'inf') <= $revision }),
	  map { "$_->{name} is later than revision $revision" } grep { ($_->{revision} // 0) > $revision } @present;
}

1;
