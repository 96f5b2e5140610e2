package PaxosKV::Writers;

# Clients that put one key after another, each key and value once, while a test breaks the cluster; and the judge of
# what became of every put:
#
#   my $writers = PaxosKV::Writers->new($cluster);           # two clients a node
#   $writers->run(0.3);                                      # seconds
#   $cluster->kill($leader);
#   $writers->run_until_done(1, 3);                          # until a put sent from now on is done on each of them
#   $writers->finish;
#   is_deeply([ $writers->mistakes(2) ], [], 'as a linearizable look through node 2 shows');
#
# While a client has no server it tries to connect again and again.

use strict;
use warnings;

use Time::HiRes qw(time);

use parent 'PaxosKV::Clients';

# After these a put was certainly not applied, and will not be.
my %is_refusal = map { $_ => 1 } qw(53000 53100 53300 55000 57014 57P03);

my $serial = 0;

# new(CLUSTER, nodes => [...], clients => 2)
sub new
{
	my ($class, $cluster, %options) = @_;
	my $self = bless { cluster => $cluster, states => {} }, $class;
	$self->{name} = 'w' . ++$serial;
	for my $id ($options{nodes} ? @{ $options{nodes} } : $cluster->ids)
	{
		push @{ $self->{clients} }, { id => $id, key_prefix => "$self->{name}-$id-$_-", number => 0, free_at => 0 }
		  for 1 .. $options{clients} // 2;
	}
	return $self;
}

# What SQLSTATEs puts through a node ended with: { state => how often }
sub states { my ($self, $id) = @_; return $self->{states}{$id} // {}; }

sub send_next
{
	my ($self, $client) = @_;
	return if !grep { $_ == $client->{id} } $self->{cluster}->ids;    # its node was removed
	$client->{psql} //= $self->{cluster}->client($client->{id});
	my $key = $client->{key_prefix} . ++$client->{number};
	$self->begin_write($client, $key, value => "$key " . int(rand 1e9));
	$client->{psql}->send("SELECT paxos_put('$key', '$client->{write}{value}')");
	return;
}

sub judge
{
	my ($self, $client, $answer) = @_;
	my $state = $answer->{state};
	$self->{states}{ $client->{id} }{$state}++;
	if ($state eq '00000') { ($client->{write}{acknowledged}, $client->{done_after}) = @$answer{qw(received sent)}; }
	else { ($client->{write}{is_unknown}, $client->{free_at}) = (!$is_refusal{$state}, time + 0.1); }
	$client->{psql} = undef if $state eq 'lost' || $state =~ /^57P/;
	return;
}

# What a linearizable look through a node shows that may not be: a list of lines, empty if all is right.
sub mistakes
{
	my ($self, $id) = @_;
	my %found = map { split /\|/, $_, 2 } grep { /\|/ } split /\n/, $self->{cluster}->query($id,
		"SELECT paxos_sync(); SELECT key, value FROM paxoskv.data WHERE key LIKE '$self->{name}-%'");
	my @mistakes = $self->contradictions(\%found);
	push @mistakes, map { "$_->{name}: '$found{ $_->{name} }' in place of '$_->{value}'" }
	  grep { $_ && $found{ $_->{name} } ne $_->{value} } map { $self->{writes}{$_} } sort keys %found;
	push @mistakes, 'nothing was acknowledged at all' if !$self->acknowledged;
	return @mistakes;
}

1;
