package PaxosKV::Session;

# Runs scripts over PaxosKV::Wire.  Tests run tens of thousands of short scripts, and starting psql for each costs more than the
# server's part.  Results and messages are formatted as by "psql -XAtq -v VERBOSITY=verbose -v ON_ERROR_STOP=1", without the file
# name and the LINE context.
#
#   my $session = PaxosKV::Session->new($node, 'postgres');
#   my $result = $session->run($seconds, PaxosKV::Session::split_script('SELECT 1; SELECT 2'));    # { ok, timed_out, out, err }

use strict;
use warnings;

use PaxosKV::Wire qw(message query startup);
use Time::HiRes qw(time);

my $user = getpwuid $<;

my @message_fields = (
	[ D => 'DETAIL' ], [ H => 'HINT' ], [ q => 'QUERY' ], [ W => 'CONTEXT' ], [ s => 'SCHEMA NAME' ], [ t => 'TABLE NAME' ],
	[ c => 'COLUMN NAME' ], [ d => 'DATATYPE NAME' ], [ n => 'CONSTRAINT NAME' ]);

# The statements of a script, as psql would send them one by one.  Returns nothing for a script that needs psql itself: one
# with a meta-command, a variable, COPY, LISTEN, or syntax that this simple scanner does not know.
sub split_script
{
	my ($script) = @_;
	my ($depth, @statements) = (0, '');
	return if $script =~ /\b(?:COPY|LISTEN|ATOMIC|standard_conforming_strings)\b/i;
	while ($script =~ /\G( [eE]'(?:[^'\\]++|''|\\.)*+' | '[^']*+' | "[^"]*+" | (\$(?:[a-zA-Z_]\w*)?\$).*?\2 | \w[\w\$]*+ | \s++ | :: | -- | \/\* | :[a-zA-Z_'"] | . )/gsx)
	{
		my $token = $1;
		return if $token =~ m{^(?:[\\'"]|--|/\*|:[^:])\z};
		$depth += $token eq '(' ? 1 : $token eq ')' && $depth > 0 ? -1 : 0;
		$statements[-1] .= $token if $statements[-1] ne '' || $token =~ /\S/;
		push @statements, '' if $token eq ';' && $depth == 0;
	}
	return grep { $_ ne '' } @statements;
}

# The connection is made by the first run().  PGUSER, PGOPTIONS and PGAPPNAME count as they do for libpq.
sub new
{
	my ($class, $node, $database) = @_;
	my %parameters = (user => $ENV{PGUSER} // $user, database => $database, options => $ENV{PGOPTIONS} // '',
		application_name => $ENV{PGAPPNAME} // '');
	return bless { node => $node, startup => startup(%parameters) }, $class;
}

# Runs statements until one fails or the timeout expires.
sub run
{
	my ($self, $timeout, @statements) = @_;
	my $result = $self->{result} = { out => '', err => '', ok => 1 };
	$self->{deadline} = time + $timeout;
	$self->open_connection if !$self->{wire};
	for my $statement (@statements)
	{
		last if !$result->{ok};
		utf8::encode($statement) if utf8::is_utf8($statement);
		$self->exchange(query($statement));
	}
	chomp @$result{qw(out err)};
	return $result;
}

sub fail
{
	my ($self, $message) = @_;
	$self->{result}{ok} = 0;
	$self->{result}{err} .= $message;
	return;
}

sub open_connection
{
	my ($self) = @_;
	$self->{wire} = PaxosKV::Wire->dial($self->{node})
	  or return $self->fail(sprintf qq{connection to server on socket "%s" failed: %s\n}, PaxosKV::Wire::socket_path($self->{node}), $!);
	local $self->{connecting} = 1;
	return $self->exchange($self->{startup});
}

# Sends a message and handles the replies, up to ReadyForQuery.
sub exchange
{
	my ($self, $message) = @_;
	my $rows = '';
	$self->{wire}->send($message);
	while (my ($kind, $content) = $self->{wire}->read_message($self->{deadline}))
	{
		return if $kind eq 'Z';
		return $self->fail('') if $self->{result}{timed_out} = $kind eq '';
		if ($kind eq 'D') { $rows .= format_row($content); }
		elsif ($kind eq 'C') { $self->{result}{out} .= $rows; $rows = ''; }
		elsif ($kind eq 'N') { $self->{result}{err} .= format_message($content, with_state => !$self->{connecting}); }
		elsif ($kind eq 'E') { $self->fail(format_message($content, with_state => !$self->{connecting}, with_context => 1)); }
		elsif ($kind eq 'R' && unpack('N', $content) != 0) { die 'the server asks for authentication'; }
	}
	return $self->fail("server closed the connection unexpectedly\n");
}

sub format_row
{
	my ($content) = @_;
	my ($offset, @values) = (2);
	for (1 .. unpack 'n', $content)
	{
		my $length = unpack "x$offset l>", $content;
		$length = 0 if $length < 0;    # NULL
		push @values, substr $content, $offset + 4, $length;
		$offset += 4 + $length;
	}
	return @values ? join('|', @values) . "\n" : '';
}

# libpq omits the SQLSTATE while it connects, and the context of anything but an error.
sub format_message
{
	my ($content, %options) = @_;
	my %field = PaxosKV::Wire::fields($content);
	delete $field{W} if !$options{with_context};
	return "$field{S}:  " . ($options{with_state} ? "$field{C}: " : '') . "$field{M}\n"
	  . join('', map { "$_->[1]:  $field{ $_->[0] }\n" } grep { defined $field{ $_->[0] } } @message_fields)
	  . ($options{with_state} && $field{R} ? "LOCATION:  $field{R}, $field{F}:$field{L}\n" : '');
}

# Terminate, so that the server counts the session as ended normally.
sub DESTROY
{
	my ($self) = @_;
	local $! = 0;
	$self->{wire}->send(message('X', '')) if $self->{wire} && ${^GLOBAL_PHASE} ne 'DESTRUCT';
	return;
}

1;
