package PaxosKV::SerialOrder;

# Checks a history of transactions for strict serializability, by searching for an order that respects real time and explains
# every answer.  This is the search of Wing and Gong with a cache of dead ends, with the whole store as one object.  Its cost
# is about linear in the length of the history, and exponential only in the number of concurrent writes.
#
# A transaction is a hash.  Only the times are required, and '' stands for the value of a missing key:
#
#   called, returned    it took effect between these times
#   reads               { key => value } that it found
#   differs             { key => value } of which at least one was not there, as after a failed check
#   present             [ key ] that existed, with any value
#   writes              { key => value } that it left
#   revisions           { key => revision } of its writes, as far as anybody has seen them; those of a key must increase

use strict;
use warnings;
no warnings 'recursion';    ## no critic (ProhibitNoWarnings)

use Exporter 'import';
use List::Util qw(all any);

our @EXPORT_OK = qw(find_order);

sub fits
{
	my ($transaction, $state) = @_;
	my ($reads, $differs, $present, $revisions) = @$transaction{qw(reads differs present revisions)};
	my $values = $state->{values};
	return 0 if $reads && any { $values->{$_} ne $reads->{$_} } keys %$reads;
	return 0 if $differs && all { $values->{$_} eq $differs->{$_} } keys %$differs;
	return 0 if $present && any { $values->{$_} eq '' } @$present;
	return 0 if $revisions && any { $revisions->{$_} <= ($state->{revisions}{$_} // 0) } keys %$revisions;
	return 1;
}

sub state_after
{
	my ($transaction, $state) = @_;
	return {
		values => { %{ $state->{values} }, %{ $transaction->{writes} } },
		revisions => { %{ $state->{revisions} }, %{ $transaction->{revisions} // {} } } };
}

# Whether the rest of the history has an order.  The transactions from index $next on are still to come; of the earlier ones,
# only those in @open are not in the order yet.
sub search
{
	my ($self, $state, $next, @open) = @_;
	my $history = $self->{history};
	while (1)
	{
		push @open, $history->[ $next++ ]
		  while $next < @$history && all { $history->[$next]{called} < $_->{returned} } @open;
		# A read that fits now loses nothing by coming first, so it needs no branch.
		my @left = grep { $_->{writes} || !fits($_, $state) } @open;
		last if @left == @open;
		@open = @left;
	}
	return $state if !@open;
	return if $self->{dead_ends}{ join ' ', $next, @open, @{ $state->{values} }{ @{ $self->{keys} } } }++;

	$self->{furthest} = { placed => $next - @open, state => $state, open => \@open } if $next - @open > $self->{furthest}{placed};
	for my $write (sort { $a->{returned} <=> $b->{returned} } grep { $_->{writes} && fits($_, $state) } @open)
	{
		my $end = $self->search(state_after($write, $state), $next, grep { $_ != $write } @open);
		return $end if $end;
	}
	return;
}

# find_order({ values => { key => value }, revisions => { key => revision } }, @transactions) returns the state at the end of
# an order.  If there is none, it returns undef and the furthest that it got: { state, open => [ transactions that are due ] }.
sub find_order
{
	my ($state, @transactions) = @_;
	my $self = bless {
		history => [ sort { $a->{called} <=> $b->{called} } @transactions ],
		keys => [ keys %{ $state->{values} } ],
		furthest => { placed => -1 } }, __PACKAGE__;
	my $end = $self->search($state, 0);
	return $end ? $end : (undef, $self->{furthest});
}

1;
