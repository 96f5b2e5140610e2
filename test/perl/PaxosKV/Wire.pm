package PaxosKV::Wire;

# A client that speaks the frontend/backend protocol itself, for what psql cannot send: pipelines and portals with row limits.
#
#   my $wire = PaxosKV::Wire->new($cluster->node(1));
#   $wire->send(statement('SELECT 1'), statement('SELECT 2', rows => 1), sync());
#   my $answer = $wire->await;    # { state => SQLSTATE or '00000', message, detail, values => [ first column of each row ], tags }

use strict;
use warnings;

use Exporter 'import';
use IO::Socket::UNIX;

our @EXPORT_OK = qw(message query parse prepared statement execute sync);

sub message { my ($type, $body) = @_; return $type . pack('N', length($body) + 4) . $body; }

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

# The settings are those of the session.  With undef, it gets the value of the server.
sub new
{
	my ($class, $node, %settings) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or die "connect: $!\n";
	my $self = bless { socket => $socket, path => $socket->peerpath }, $class;
	%settings = (user => scalar getpwuid($<), database => 'postgres', 'paxoskv.commit_timeout' => '180s', %settings);
	delete @settings{ grep { !defined $settings{$_} } keys %settings };
	$self->{login} = $self->ask(message('', pack('n2', 3, 0) . join('', map { "$_\0" } %settings) . "\0"));
	return $self;
}

sub pid { return $_[0]{pid}; }
# The answer to the startup packet.
sub login { return $_[0]{login}; }
# The value of the last ParameterStatus message.
sub parameter { return $_[0]{parameters}{ $_[1] }; }
sub send { my ($self, @messages) = @_; print { $self->{socket} } @messages; return; }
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

# What the server says up to the next ReadyForQuery or message of the given type, or until it closes the connection.
sub await
{
	my ($self, $last) = @_;
	my %answer = (state => '00000', message => '', detail => '', values => [], tags => [], notices => 0);
	while (read($self->{socket}, my $head, 5))
	{
		my ($type, $length) = unpack 'a N', $head;
		read $self->{socket}, my $body, $length - 4;
		return \%answer if $type eq 'Z' || $type eq ($last // '');
		$self->{parameters}{ unpack 'Z*', $body } = (unpack 'Z* Z*', $body)[1] if $type eq 'S';
		push @{ $answer{tags} }, unpack 'Z*', $body if $type eq 'C';
		$answer{notices}++ if $type eq 'N';
		$answer{table} = (unpack 'x2 Z* N', $body)[1] if $type eq 'T';
		@$self{qw(pid key)} = (unpack('N', $body), $body) if $type eq 'K';
		push @{ $answer{values} }, unpack 'x2 N/a', $body if $type eq 'D';
		next if $type ne 'E';
		my %fields = map { substr($_, 0, 1) => substr $_, 1 } split /\0/, $body;
		@answer{qw(state message detail)} = (@fields{qw(C M)}, $fields{D} // '');
	}
	$answer{is_closed} = 1;
	$answer{state} = 'lost' if $answer{state} eq '00000';
	return \%answer;
}

1;
