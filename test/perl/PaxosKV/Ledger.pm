package PaxosKV::Ledger;

# Clients that put single keys, and transfer amounts between keys in transactions.  The ledger records when each write was sent and
# acknowledged, so it can tell whether a restored cluster is a state that the old one had.
#
#   my $ledger = PaxosKV::Ledger->new($cluster);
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

sub new
{
	my ($class, $cluster) = @_;
	my $self = bless { cluster => $cluster, writes => {} }, $class;
	$cluster->query(1, "SELECT paxos_batch(array_agg(i::text), array_agg('0'::text), 'accounts') FROM generate_series(1, ${\ACCOUNTS}) AS i");
	$self->{clients} = [ map { { kind => $_, free_at => 0 } } qw(put transfer) x 3 ];
	return $self;
}

sub statement
{
	my ($kind, $name) = @_;
	return "SELECT paxos_put('$name', '', partition => 'ledger')" if $kind eq 'put';
	my $payer = 1 + int rand ACCOUNTS;
	my $payee = 1 + ($payer + int rand(ACCOUNTS - 1)) % ACCOUNTS;
	my $amount = 1 + int rand 9;
	my %changes = ($payer => -$amount, $payee => $amount);
	my $operations = join ', ', qq({"op": "put", "partition": "ledger", "key": "$name", "value": "$payer $payee $amount"}),
	  map { qq({"op": "increment", "partition": "accounts", "key": "$_", "by": $changes{$_}}) } sort keys %changes;
	return "SELECT paxos_txn('[]', '[$operations]', '[]') -> 'revision'";
}

# A client tries a random node after each error.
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
	$write->{revision} = $answer->{value};
	$self->{latest}{ $client->{kind} } = max($write->{sent}, $self->{latest}{ $client->{kind} } // 0);
	return;
}

# Returns when a new write of each kind has been acknowledged.
sub make_progress
{
	my ($self) = @_;
	my $begun = time;
	return $self->run_until('writes of each kind', sub { 2 == grep { $_ >= $begun } values %{ $self->{latest} } });
}

# ---------------------------------------------------------------- checking a restored cluster

sub wrong_balances
{
	my ($cluster) = @_;
	my %balances = split /[|\n]/, $cluster->query(1, q{SELECT key, value FROM paxoskv.kv WHERE partition = 'accounts'});
	for my $transfer (split /\n/, $cluster->query(1, q{SELECT value FROM paxoskv.kv WHERE partition = 'ledger' AND value <> ''}))
	{
		my ($payer, $payee, $amount) = split ' ', $transfer;
		$balances{$payer} += $amount;
		$balances{$payee} -= $amount;
	}
	return map { "account $_ does not match its transfers" } grep { ($balances{$_} // 'inf') != 0 } 1 .. ACCOUNTS;
}

# Returns a line for each way in which the cluster differs from the old one at that revision.  It must have every write that was
# acknowledged before the given time, or before any write that it has was sent.
sub anomalies
{
	my ($self, $cluster, $revision, $not_before) = @_;
	my $writes = $self->{writes};
	$cluster->query(1, 'SELECT paxos_sync()');
	my %found = map { $_ => 1 } split /\n/, $cluster->query(1, q{SELECT key FROM paxoskv.kv WHERE partition = 'ledger'});
	my @present = grep { $found{ $_->{name} } } @$writes{ sort keys %$writes };
	$not_before = max($not_before, map { $_->{sent} } @present);
	return wrong_balances($cluster),
	  $self->contradictions(\%found, sub { $_[0]{acknowledged} < $not_before || ($_[0]{revision} // 'inf') <= $revision }),
	  map { "$_->{name} is later than revision $revision" } grep { ($_->{revision} // 0) > $revision } @present;
}

1;
