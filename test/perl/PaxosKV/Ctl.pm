package PaxosKV::Ctl;

# paxosctl as a user runs it, with the nodes of a PaxosKV::Cluster.
#
#   my $ctl = PaxosKV::Ctl->new($cluster, 1, 2);     # asks nodes 1 and 2, in this order
#   my ($status, $out, $err) = $ctl->run('get', 'apple');
#   my $run = $ctl->start('put', 'apple', 'green');  # { handle, out, err }, to be finished by finish($run)

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Time::HiRes qw(time);

sub new
{
	my ($class, $cluster, @ids) = @_;
	my @nodes = map { $cluster->node($_) } @ids ? @ids : $cluster->ids;
	my $self = { cluster => $cluster, program => $nodes[0]->config_data('--bindir') . '/paxosctl' };
	$self->{where} = [ '-h', join(',', map { $_->host } @nodes), '-p', join(',', map { $_->port } @nodes) ];
	return bless $self, $class;
}

sub command { my ($self, @arguments) = @_; return ($self->{program}, @{ $self->{where} }, @arguments); }

# (exit status, output, errors)
sub run { my ($self, @arguments) = @_; return $self->run_with(undef, @arguments); }

# ... with this on standard input
sub run_with
{
	my ($self, $input, @arguments) = @_;
	return finish($self->start_with($input, @arguments));
}

# Returns what Tab offers.  Completion gives a server only a second, so a run that took longer on a busy machine is repeated.
sub complete
{
	my ($self, @arguments) = @_;
	my $candidates;
	for (1 .. 10)
	{
		my $begun = time;
		(my $status, $candidates, my $err) = $self->run('complete', '--', @arguments);
		die "paxosctl complete: exit status $status: $err" if $status ne '0' || $err ne '';
		last if time < $begun + 1;
	}
	return $candidates;
}

sub start { my ($self, @arguments) = @_; return $self->start_with(undef, @arguments); }

sub start_with
{
	my ($self, $input, @arguments) = @_;
	my $run = { out => '', err => '' };
	$run->{handle} = IPC::Run::start([ $self->command(@arguments) ],
		'<', defined $input ? \$input : \undef, '>', \$run->{out}, '2>', \$run->{err}, IPC::Run::timeout(3 * $self->{cluster}->patience));
	return $run;
}

sub finish
{
	my ($run) = @_;
	$run->{handle}->finish;
	my $status = ($run->{handle}->full_results)[0];
	return ($status & 127 ? "signal $status" : $status >> 8, $run->{out}, $run->{err});
}

1;
