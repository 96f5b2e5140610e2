package PaxosKV::Pipeline;

# A connection that never waits for the server, so that one process can drive many of them while nodes are paused.
#
#   my $pipeline = PaxosKV::Pipeline->new($cluster->node(1), 'app', $on_login) or ...;    # undef if the node is down
#   $pipeline->send(query('SELECT 1'), sub { my ($answer) = @_; ... });                  # the messages of PaxosKV::Wire
#   PaxosKV::Pipeline::poll(0.01, @pipelines);
#
# An answer is { state => SQLSTATE or '00000' or 'lost', error, values => [ first column of each row ], tags => [ command tags ] }.

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;
use PaxosKV::Wire;
use Time::HiRes ();

sub new_answer { return { state => '00000', error => '', values => [], tags => [] }; }

sub new
{
	my ($class, $node, $user, $on_login) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or return;
	my $self = bless { socket => $socket, input => '', callbacks => [], answer => new_answer() }, $class;
	$self->send(PaxosKV::Wire::message('', pack 'n2 (Z*)*', 3, 0, user => $user, database => 'postgres', ''), $on_login);
	return $self;
}

sub is_busy { return scalar @{ $_[0]{callbacks} }; }
# Why the connection has ended, or undef while it is open.
sub end { return $_[0]{end}; }

# The request must get exactly one ReadyForQuery, and fit into the socket's buffer.
sub send
{
	my ($self, $request, $callback) = @_;
	local $SIG{PIPE} = 'IGNORE';
	push @{ $self->{callbacks} }, $callback;
	syswrite $self->{socket}, $request;
	return;
}

sub deliver
{
	my ($self) = @_;
	my $callback = shift @{ $self->{callbacks} } or die 'a reply has no request';
	$callback->($self->{answer});
	$self->{answer} = new_answer();
	return;
}

sub take_message
{
	my ($self, $type, $body) = @_;
	my $answer = $self->{answer};
	die "unexpected message of type \"$type\"" if $type !~ /[RKSN12TDCEZ]/;
	return $self->deliver if $type eq 'Z';
	push @{ $answer->{values} }, unpack 'x2 N/a', $body if $type eq 'D';
	push @{ $answer->{tags} }, unpack 'Z*', $body if $type eq 'C';
	return if $type ne 'E' || $answer->{error};
	my %fields = map { unpack 'a a*', $_ } split /\0/, $body;
	@$answer{qw(state error)} = ($fields{C}, "$fields{C} " . ($fields{D} // $fields{M}));
	return;
}

sub receive
{
	my ($self) = @_;
	$self->{end} = $self->{answer}{error} || 'lost' if !sysread $self->{socket}, $self->{input}, 65536, length $self->{input};
	while (length $self->{input} >= 5 && length $self->{input} > (my $length = unpack 'x N', $self->{input}))
	{
		$self->take_message(unpack 'a x4 a*', substr $self->{input}, 0, 1 + $length, '');
	}
	while ($self->end && $self->is_busy)
	{
		$self->{answer}{state} = 'lost' if !$self->{answer}{error};
		$self->deliver;
	}
	return;
}

# Waits for input for at most that many seconds, and runs the callbacks of the requests that it answers.
sub poll
{
	my ($seconds, @pipelines) = @_;
	my @open = map { [ $_->{socket}, $_ ] } grep { !$_->end } @pipelines;
	$_->[1]->receive for IO::Select->new(@open)->can_read($seconds);
	Time::HiRes::sleep($seconds) if !@open;
	return;
}

1;
