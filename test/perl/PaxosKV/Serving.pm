package PaxosKV::Serving;

# The cluster of the tests in test/t/relay.  It is a PaxosKV::Physical, or with PAXOSKV_TEST_LOGICAL=1 one of the frozen logical engine.
#
#   my $cluster = PaxosKV::Serving->moving;    # has what a PaxosKV::Moving has; relay() has what a PaxosKV::Relay has
#   my @wires = map { $cluster->wire($_) } 1 .. 3;
#   $cluster->transfer(2);
#   ask($_, 'SELECT 1') for $cluster->survivors(@wires);
#
# In physical mode a former primary restarts, so the connections that were made to it end.  check() of PaxosKV::Moving expects that.

use strict;
use warnings;

use constant { LOGICAL => !!$ENV{PAXOSKV_TEST_LOGICAL}, PHYSICAL => !$ENV{PAXOSKV_TEST_LOGICAL} };
use parent PHYSICAL ? 'PaxosKV::Physical' : 'PaxosKV::Moving';

use Exporter 'import';

our @EXPORT_OK = qw(LOGICAL PHYSICAL);

sub moving
{
	my ($class, %options) = @_;
	return $class->new(%options) if LOGICAL;
	my $settings = PaxosKV::Config::deviations('moving') . "paxoskv.relay_roles = 'app, +apps'\n";
	my $self = $class->new(%options, conf => $settings . ($options{conf} // ''));
	$self->change('CREATE ROLE apps; GRANT ALL ON t TO PUBLIC');
	return $self;
}

sub relay
{
	my ($class, %options) = @_;
	return PaxosKV::Relay::new($class, %options) if LOGICAL;
	my $self = $class->new(%options, conf => "paxoskv.relay_roles = 'app, +apps'\n" . ($options{conf} // ''));
	$self->change('CREATE ROLE apps; DROP TABLE t');
	return $self;
}

sub wire
{
	my ($self, $id, %settings) = @_;
	my $wire = $self->SUPER::wire($id, %settings);
	$wire->{node_has_retired} = $self->{has_retired}{$id} //= \(my $has_retired = 0);
	return $wire;
}

sub survivors { my ($self, @wires) = @_; return grep { !${ $_->{node_has_retired} } } @wires; }

# Call this when that node has ceased to be the primary, other than by transfer().
sub retire
{
	my ($self, $id) = @_;
	return if LOGICAL;
	${ delete $self->{has_retired}{$id} // \my $unused } = 1;
	return $self->settle;
}

sub transfer
{
	my ($self, $id) = @_;
	my $former = PHYSICAL ? $self->settle : $id;
	$self->SUPER::transfer($id);
	return $former == $id || $self->retire($former);
}

# Stops the replay of a node that is not the primary, and returns what lets it go on.
sub hold_replay
{
	my ($self, $id) = @_;
	if (LOGICAL)
	{
		my $worker = $self->worker_pid($id, 'replay');
		$self->freeze($id, $worker);
		return sub { CORE::kill 'CONT', $worker };
	}
	$self->query($id, 'SELECT pg_wal_replay_pause()');
	$self->wait_for('the pause', sub { $self->query($id, 'SELECT pg_get_wal_replay_pause_state()') eq 'paused' });
	return sub { $self->query($id, 'SELECT pg_wal_replay_resume()'); $self->settle };
}

1;
