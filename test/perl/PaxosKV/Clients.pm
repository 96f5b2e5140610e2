package PaxosKV::Clients;

# Clients that send one statement after another while a test breaks the cluster: the base class of Writers, Ledger and
# ShardHistory.  Their objects have a cluster and clients, each with the id of its node and the time from which on it is free.  They
# say by send_next(CLIENT) what comes next, and by judge(CLIENT, ANSWER) what an answer means; there done_after is set to the
# time at which the statement was sent that did what the client wants.  A client's "todo" lists statements that it must still send.
#
# The first two keep the same history: { name => { name, sent, acknowledged, is_unknown } }, of writes that each leave a row with that
# name.  A write that is neither acknowledged nor unknown was refused.

use strict;
use warnings;

use Exporter 'import';
use IO::Select;
use Time::HiRes qw(time sleep);

our @EXPORT_OK = qw(is_waiting);

sub is_waiting { my ($client) = @_; return defined $client->{psql} && $client->{psql}->is_waiting; }

# Takes what has come, for as long as $wait seconds if nothing has.
sub take
{
	my ($self, $wait) = @_;
	my %by_handle = map { $_->{psql}->handle => $_ } grep { is_waiting($_) } @{ $self->{clients} };
	my @handles = map { $_->{psql}->handle } values %by_handle;
	for my $handle (@handles ? IO::Select->new(@handles)->can_read($wait) : sleep($wait) && ())
	{
		my $client = $by_handle{$handle};
		my $answer = $client->{psql}->receive;
		$self->judge($client, $answer) if $answer;
	}
	return;
}

# Goes on for so many seconds, or until the condition holds.
sub run
{
	my ($self, $seconds, $condition) = @_;
	my $until = time + $seconds;
	while (time < $until)
	{
		for my $client (@{ $self->{clients} })
		{
			$self->send_next($client) if !is_waiting($client) && $client->{free_at} <= time;
		}
		$self->take(0.02);
		return 1 if $condition && $condition->();
	}
	return !$condition;
}

sub describe { return $_[0]{cluster}->describe; }

# Keeps the clients running until the condition holds.
sub run_until
{
	my ($self, $what, $condition) = @_;
	$self->run($self->{cluster}->patience, $condition) or die "waited in vain for $what\n" . $self->describe;
	return;
}

# Until what was sent after this call is done on each of these nodes; seconds that it took, or dies.
sub run_until_done
{
	my ($self, @ids) = @_;
	my $begun = time;
	$self->run_until("a write through each of nodes @ids", sub {
			my %done = map { $_->{id} => 1 } grep { ($_->{done_after} // 0) >= $begun } @{ $self->{clients} };
			return !grep { !$done{$_} } @ids;
		});
	return time - $begun;
}

# Completes the writes that have begun, and disconnects.  Returns false if some answers never came.
sub finish
{
	my ($self, $seconds) = @_;
	my $until = time + ($seconds // $self->{cluster}->patience);
	while (time < $until && (my @busy = grep { is_waiting($_) || @{ $_->{todo} // [] } } @{ $self->{clients} }))
	{
		$self->send_next($_) for grep { !is_waiting($_) } @busy;
		$self->take(0.05);
	}
	my @waiting = grep { is_waiting($_) } @{ $self->{clients} };
	$_->{write}{is_unknown} = 1 for @waiting;
	$_->{psql} = undef for @{ $self->{clients} };
	return !@waiting;
}

# ---------------------------------------------------------------- the history

# Makes this the client's current write.  A retry under the same name keeps its entry.
sub begin_write
{
	my ($self, $client, $name, %fields) = @_;
	$client->{write} = $self->{writes}{$name} //= { name => $name, sent => time, %fields };
	return;
}

sub acknowledged { return scalar grep { $_->{acknowledged} } values %{ $_[0]{writes} }; }

# Compares the history with a hash of the names that a node has, and returns a line for each contradiction.  The node must have all
# acknowledged writes, or those for which the optional function returns true.
sub contradictions
{
	my ($self, $found, $is_due) = @_;
	my @lines = map { "$_: never sent, but present" } grep { !$self->{writes}{$_} } sort keys %$found;
	for my $name (sort keys %{ $self->{writes} })
	{
		my $write = $self->{writes}{$name};
		push @lines, "$name: acknowledged, but missing" if !exists $found->{$name} && $write->{acknowledged} && (!$is_due || $is_due->($write));
		push @lines, "$name: refused, but present" if exists $found->{$name} && !$write->{acknowledged} && !$write->{is_unknown};
	}
	return @lines;
}

1;
