package PaxosKV::Serving;

# The cluster of the tests in test/t/relay.  It is a PaxosKV::Physical that relays role "app" and the members of "apps".
#
#   my $cluster = PaxosKV::Serving->moving;    # for many sessions, with table t; relay() has neither
#   my @wires = map { $cluster->wire($_) } 1 .. 3;
#   $cluster->transfer(2);
#   ask($_, 'SELECT 1') for $cluster->survivors(@wires);
#
# A former primary restarts, so the connections that were made to it end.  check() of PaxosKV::Moving expects that.

use strict;
use warnings;

use parent 'PaxosKV::Physical';

sub moving
{
	my ($class, %options) = @_;
	my $settings = PaxosKV::Config::deviations('moving') . "paxoskv.relay_roles = 'app, +apps'\n";
	my $self = $class->new(%options, conf => $settings . ($options{conf} // ''));
	$self->change('CREATE ROLE apps; GRANT ALL ON t TO PUBLIC');
	return $self;
}

sub relay
{
	my ($class, %options) = @_;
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
	${ delete $self->{has_retired}{$id} // \my $unused } = 1;
	return $self->settle;
}

sub transfer
{
	my ($self, $id) = @_;
	my $former = $self->settle;
	$self->SUPER::transfer($id);
	return $former == $id || $self->retire($former);
}

# Stops the replay of a node that is not the primary, and returns what lets it go on.
sub hold_replay
{
	my ($self, $id) = @_;
	$self->query($id, 'SELECT pg_wal_replay_pause()');
	$self->wait_for('the pause', sub { $self->query($id, 'SELECT pg_get_wal_replay_pause_state()') eq 'paused' });
	return sub { $self->query($id, 'SELECT pg_wal_replay_resume()'); $self->settle };
}

1;
