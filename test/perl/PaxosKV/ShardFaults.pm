package PaxosKV::ShardFaults;

# A sharded store whose processes can be suspended at the steps of a commit or a move, and whose nodes can then be broken.
#
#   $store->suspend_at('b', 'exported');
#   ... start a move to shard b ...
#   my ($id, $pid) = $store->wait_until_suspended('b');
#   my $repair = $store->break_node('b', $id, 'killed');
#   $store->wake('b');                                      # on the nodes that are running
#   $repair->();
#   is_deeply([ $store->leftovers ], []);

use strict;
use warnings;

use parent 'PaxosKV::Shards';

use PaxosKV::Config;
use PaxosKV::Random;
use PostgreSQL::Test::Utils qw(slurp_file);

# With PAXOSKV_TEST_ALL=1, all cases of these groups; otherwise, or with PAXOSKV_TEST_SAMPLE_FAULTS=1, one of each group, chosen
# by the seed.  PAXOSKV_TEST_CASE selects by a pattern instead.  A case is a hash with a name.
sub choose_cases
{
	my ($seed, @groups) = @_;
	my $pattern = $ENV{PAXOSKV_TEST_CASE} // ($ENV{PAXOSKV_TEST_ALL} && !$ENV{PAXOSKV_TEST_SAMPLE_FAULTS} ? '.' : undef);
	return grep { $_->{name} =~ /$pattern/ } map { @$_ } @groups if defined $pattern;
	my $random = PaxosKV::Random->new("$seed cases");
	return map { $random->pick(@$_) } @groups;
}

sub new
{
	my ($class, %options) = @_;
	return $class->SUPER::new(%options, conf => PaxosKV::Config::deviations('shard_faults') . ($options{conf} // ''));
}

sub clusters { my ($self) = @_; return map { $self->shard($_) } $self->names; }

# Runs an idempotent statement until its outcome is known, and returns its output or its error.  The attempts are short, because
# a paused node can use up all the time of one.
sub retry
{
	my ($self, $name, $sql) = @_;
	my $answer;
	$self->shard($name)->wait_for("an outcome of $sql",
		sub { ($answer = $self->try($name, "SET paxoskv.commit_timeout = '3s'; $sql"))->{state} !~ /^(53000|40003)$/ });
	return $answer->{ok} ? $answer->{out} : $answer->{err};
}

sub set_step
{
	my ($cluster, $step, @ids) = @_;
	for my $id (@ids ? @ids : $cluster->up_ids)
	{
		$cluster->query($id, "ALTER SYSTEM SET paxoskv.suspend_at = '$step'; SELECT pg_reload_conf()");
		$cluster->wait_for("node $id to reload", sub { $cluster->query($id, 'SHOW paxoskv.suspend_at') eq $step });
	}
	return;
}

# From now on the processes on these nodes of a shard, or on all, sleep at this step.  One that sleeps at another step goes on.
sub suspend_at
{
	my ($self, $name, $step, @ids) = @_;
	my $cluster = $self->shard($name);
	$self->{log_offset}{$name} = { map { $_ => -s $cluster->node($_)->logfile } $cluster->ids };
	$self->{step}{$name} = $step;
	return set_step($cluster, $step, @ids);
}

# Ends the suspension on these nodes of a shard, or on all that are running.
sub wake
{
	my ($self, $name, @ids) = @_;
	return set_step($self->shard($name), '', @ids);
}

# The node and the process that have reached the step since suspend_at(), if any.
sub suspended
{
	my ($self, $name) = @_;
	my $cluster = $self->shard($name);
	for my $id ($cluster->ids)
	{
		my $log = slurp_file($cluster->node($id)->logfile, $self->{log_offset}{$name}{$id});
		return ($id, $1) if $log =~ /\[(\d+)\].*paxoskv is suspended at step "$self->{step}{$name}"/;
	}
	return;
}

sub wait_until_suspended
{
	my ($self, $name) = @_;
	$self->shard($name)->wait_for("shard $name to reach step $self->{step}{$name}", sub { scalar $self->suspended($name) });
	return $self->suspended($name);
}

# Has a node "killed" or "paused".  Returns a function that brings it back, without any suspension.
sub break_node
{
	my ($self, $name, $id, $how) = @_;
	my $cluster = $self->shard($name);
	if ($how eq 'killed') { $cluster->kill($id); }
	else { $cluster->pause($id); }
	return sub {
		if ($how eq 'killed') { $cluster->start($id); }
		else { $cluster->resume($id); }
		$self->wake($name, $id);
		$cluster->wait_until_formed;
		return;
	};
}

# Waits until no intent, commit record or move is left.  Returns a line for each node that then has rows of another shard, and
# for each shard whose nodes differ.
sub leftovers
{
	my ($self) = @_;
	my @found;
	$self->wait_until_settled;
	for my $name ($self->names)
	{
		my $cluster = $self->shard($name);
		for my $id ($cluster->ids)
		{
			my $foreign = $cluster->query($id, q{SELECT paxos_sync() IS NULL; SELECT string_agg(partition || '/' || key, ' ')
				FROM paxoskv.kv WHERE partition NOT LIKE 'paxoskv:%' AND NOT paxoskv.owns(partition, key)}) =~ s/^f\n?//r;
			push @found, "node $id of shard $name has rows that it does not own: $foreign" if $foreign ne '';
		}
		push @found, "the nodes of shard $name differ" if $cluster->agreeing(1) != $cluster->ids;
	}
	return @found;
}

# The lines of all server logs that report an internal error.  They need %e in log_line_prefix.
sub alarms
{
	my ($self) = @_;
	my @alarms;
	for my $node (map { my $cluster = $_; map { $cluster->node($_) } $cluster->ids } $self->clusters)
	{
		open my $log, '<', $node->logfile or die "@{[ $node->logfile ]}: $!";
		while (my $line = <$log>)
		{
			push @alarms, $node->name . ": $line" if $line =~ /XX00\d (?:ERROR|FATAL):/;
		}
		close $log;
	}
	return @alarms;
}

1;
