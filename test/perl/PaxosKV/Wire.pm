package PaxosKV::Wire;

# The tests' client for the frontend/backend protocol.  It can send what psql cannot, such as pipelines and portals with row limits.
#
#   my $wire = PaxosKV::Wire->new($cluster->node(1));
#   $wire->send(statement('SELECT 1'), statement('SELECT 2', rows => 1), sync());
#   my $answer = $wire->await;    # { state => SQLSTATE or '00000' or 'lost', message, detail, values => [ first column of each row ], tags }
#
# With callbacks, one process can drive many connections while nodes are paused:
#
#   my $wire = PaxosKV::Wire->dial($cluster->node(1)) or ...;    # undef if the node is down
#   $wire->post(startup(user => 'app'), sub { my ($answer) = @_; ... });
#   PaxosKV::Wire::poll(0.01, @wires);

use strict;
use warnings;

use Exporter 'import';
use IO::Select;
use IO::Socket::UNIX;
use List::Util qw(max);
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(message startup query parse prepared statement execute sync);

sub message { my ($type, $body) = @_; return $type . pack('N', length($body) + 4) . $body; }

sub startup { my %parameters = (database => 'postgres', @_); return message('', pack 'n2 (Z*)*', 3, 0, %parameters, ''); }
sub query { return message('Q', "$_[0]\0"); }
sub sync { return message('S', ''); }
sub execute { my (%options) = @_; return message('E', pack 'Z* N', $options{portal} // '', $options{rows} // 0); }

sub parse { my ($name, $sql) = @_; return message('P', pack 'Z* Z* n', $name, $sql, 0); }

# Bind and Execute; the options are those of execute().
sub prepared
{
	my ($name, %options) = @_;
	return message('B', pack 'Z* Z* n3', $options{portal} // '', $name, 0, 0, 0) . execute(%options);
}

# Parse, Bind and Execute.
sub statement { my ($sql, %options) = @_; return parse('', $sql) . prepared('', %options); }

sub socket_path { my ($node) = @_; return $node->host . '/.s.PGSQL.' . $node->port; }

# These two do not log in.
sub on_socket { my ($class, $socket) = @_; return $socket && bless { socket => $socket, unread => '', callbacks => [] }, $class; }
sub dial { my ($class, $node) = @_; return $class->on_socket(scalar IO::Socket::UNIX->new(Peer => socket_path($node))); }

# The settings are those of the session.  With undef, it gets the value of the server.
sub new
{
	my ($class, $node, %settings) = @_;
	my $self = $class->dial($node) or die "connect: $!\n";
	%settings = (user => scalar getpwuid($<), 'paxoskv.commit_timeout' => '180s', %settings);
	delete @settings{ grep { !defined $settings{$_} } keys %settings };
	@$self{qw(path login)} = (socket_path($node), $self->ask(startup(%settings)));
	return $self;
}

sub pid { return $_[0]{pid}; }
# The answer to the startup packet.
sub login { return $_[0]{login}; }
# The value of the last ParameterStatus message.
sub parameter { return $_[0]{parameters}{ $_[1] }; }
# A failed write shows as the end of the input, after the server's last message.
sub send { my ($self, @messages) = @_; local $SIG{PIPE} = 'IGNORE'; print { $self->{socket} } @messages; return; }
sub ask { my ($self, @messages) = @_; $self->send(@messages); return $self->await; }

# Sends a cancel request, and waits until the server has processed it.
sub cancel
{
	my ($self) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $self->{path}) or die "connect: $!\n";
	print $socket message('', pack('n2', 1234, 5678) . $self->{key});
	read $socket, my $nothing, 1;
	return;
}

# The type and body of the next message.  Returns nothing once the connection has ended, and the type '' after the optional deadline.
sub read_message
{
	my ($self, $deadline) = @_;
	while (length $self->{unread} < 5 || length $self->{unread} <= unpack('x N', $self->{unread}))
	{
		if (defined $deadline && !IO::Select->new($self->{socket})->can_read(max(0, $deadline - time)))
		{
			return '' if time >= $deadline;
			next;    # A signal has interrupted the wait.
		}
		return if !(sysread($self->{socket}, $self->{unread}, 65536, length $self->{unread}) // $!{EINTR});
	}
	return unpack 'a x4 a*', substr $self->{unread}, 0, 1 + unpack('x N', $self->{unread}), '';
}

# The fields of an ErrorResponse or NoticeResponse, by their codes.
sub fields { my ($body) = @_; return map { unpack 'a a*', $_ } split /\0/, $body; }

# What the server says up to the next ReadyForQuery or message of the given type, or until it closes the connection.  After the
# optional deadline it returns nothing, and the next call continues the same answer.
sub await
{
	my ($self, $last, $deadline) = @_;
	my $answer = $self->{partial} //= { state => '00000', message => '', detail => '', values => [], tags => [], notices => 0, types => '' };
	while (my ($type, $body) = $self->read_message($deadline))
	{
		return if $type eq '';
		return delete $self->{partial} if $type eq 'Z' || $type eq ($last // '');
		$answer->{types} .= $type;
		$self->{parameters}{ unpack 'Z*', $body } = (unpack 'Z* Z*', $body)[1] if $type eq 'S';
		push @{ $answer->{tags} }, unpack 'Z*', $body if $type eq 'C';
		$answer->{notices}++ if $type eq 'N';
		$answer->{table} = (unpack 'x2 Z* N', $body)[1] if $type eq 'T';
		@$self{qw(pid key)} = (unpack('N', $body), $body) if $type eq 'K';
		push @{ $answer->{values} }, unpack 'x2 N/a', $body if $type eq 'D';
		next if $type ne 'E';
		my %fields = fields($body);
		@$answer{qw(state message detail)} = (@fields{qw(C M)}, $fields{D} // '');
		$answer->{first_error} //= "$fields{C} " . ($fields{D} // $fields{M});
	}
	@$answer{qw(is_closed truncated_message)} = (1, $self->{unread});
	$answer->{state} = 'lost' if $answer->{state} eq '00000';
	return delete $self->{partial};
}

# ---------------------------------------------------------------- callbacks

# The request must get exactly one ReadyForQuery, and fit into the socket's buffer.  The answer's state is that of its first error.
sub post { my ($self, $request, $callback) = @_; push @{ $self->{callbacks} }, $callback; return $self->send($request); }
sub is_busy { return scalar @{ $_[0]{callbacks} }; }
# Why the connection has ended, or undef while it is open.
sub end { return $_[0]{ending}; }

sub run_callbacks
{
	my ($self) = @_;
	while (my $answer = $self->await(undef, 0))
	{
		die "unexpected message of type \"$1\"" if $answer->{types} =~ /([^RKSN12TDCE])/;
		$answer->{state} = substr $answer->{first_error}, 0, 5 if $answer->{first_error};
		$self->{ending} //= $answer->{first_error} // 'lost' if $answer->{is_closed};
		last if $self->end && !$self->is_busy;
		my $callback = shift @{ $self->{callbacks} } or die 'a reply has no request';
		$callback->($answer);
	}
	return;
}

# Waits for input for at most that many seconds, and runs the callbacks of the requests that it answers.
sub poll
{
	my ($seconds, @wires) = @_;
	my @open = map { [ $_->{socket}, $_ ] } grep { !$_->end } @wires;
	$_->[1]->run_callbacks for IO::Select->new(@open)->can_read($seconds);
	sleep $seconds if !@open;
	return;
}

1;
