package PaxosKV::Physical;

# A PaxosKV::Moving in physical mode.  Node 1 has the data and is the first primary.  Role "app" is relayed, and owns table t.
#
#   my $cluster = PaxosKV::Physical->new(nodes => 3);
#   $cluster->kill(1);
#   my $primary = $cluster->primary(not => 1);
#   $cluster->start(1);
#   $cluster->settle;

use strict;
use warnings;

use parent 'PaxosKV::Moving';

use PaxosKV::Moving qw(send_all);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep);

# The options are those of PaxosKV::Cluster, tls => 1, and prepare => CODE, which gets the cluster before its servers start.  With
# database => NAME, the application gets a database without the extension, as most do, and statements run there by default.  With
# witness => ID, that node is a witness.
sub new
{
	my ($class, %options) = @_;
	my $settings = PaxosKV::Config::deviations('physical') . "paxoskv.physical = on\n" . ($options{conf} // '');
	$settings .= PaxosKV::Moving::tls_settings() if $options{tls};
	my $self = PaxosKV::Cluster::new($class, %options, conf => $settings, start => 0);
	$self->{wanted_database} = $options{database};
	$self->permit_replacing(grep { $_ != 1 && $_ != ($options{witness} // 0) } $self->ids);
	$self->node($options{witness})->append_conf('postgresql.conf', 'paxoskv.witness = on') if $options{witness};
	$options{prepare}->($self) if $options{prepare};
	return $self if !($options{start} // 1);
	$self->start($self->ids);
	return $self->populate;
}

sub populate
{
	my ($self) = @_;
	my $primary = $self->primary;
	$self->query($primary, "CREATE EXTENSION paxoskv; CREATE ROLE app LOGIN CREATEDB PASSWORD 'apple' IN ROLE paxoskv_writer, paxoskv_locker");
	$self->query($primary, "CREATE DATABASE $self->{wanted_database}") if $self->{wanted_database};
	$self->{application_database} = $self->{wanted_database};
	$self->query(
		$primary, q{
		GRANT ALL ON SCHEMA public TO app;
		CREATE TABLE t (n int);
		ALTER TABLE t OWNER TO app;
		CREATE FUNCTION stall(node int) RETURNS bool LANGUAGE sql
			AS 'SELECT pg_sleep(1000 * (current_setting(''paxoskv.node_id'')::int = node)::int) IS NOT NULL'});
	$self->settle;
	$self->{read}{$_} = -s $self->node($_)->logfile for $self->ids;
	return $self;
}

sub permit_replacing
{
	my ($self, @ids) = @_;
	append_to_file($self->node($_)->data_dir . '/paxoskv_replace.signal', '') for @ids;
	return;
}

# A new server gets the extension with the cluster's data.  Its data is replaced unless the test says otherwise.
sub create_extension
{
	my ($self, $id) = @_;
	return $self->{keeps_data} ? undef : $self->permit_replacing($id);
}

# A server may restart itself before it has accepted any connection.
sub start
{
	my ($self, @ids) = @_;
	for my $id (@ids)
	{
		local %ENV = (%ENV, $self->environment($id));
		$self->node($id)->launch;
	}
	for my $id (@ids)
	{
		$self->wait_for("node $id to accept connections", sub { $self->try($id, 'SELECT 1', database => 'postgres')->{ok} });
	}
	return;
}

# A server that restarts itself has no postmaster.pid for a moment.
sub is_up { my ($self, $id) = @_; return $self->pids($id) > 0; }

# ---------------------------------------------------------------- waiting

# primary(not => ID): waits until a node can commit, and returns its ID.
sub primary
{
	my ($self, %options) = @_;
	local $ENV{PGOPTIONS} = '-c paxoskv.commit_timeout=1s';
	my $commits = sub { $self->try($_[0], 'SELECT pg_logical_emit_message(true, current_user, \'\')', timeout => 5)->{ok} };
	return $self->wait_for('a primary', sub { (grep { $_ != ($options{not} // 0) && $commits->($_) } $self->data_ids)[0] });
}

sub data_ids { my ($self) = @_; return grep { $_ != ($self->{witness} // 0) } $self->up_ids; }
sub standbys { my ($self) = @_; my $primary = $self->primary; return grep { $_ != $primary } $self->data_ids; }

# Waits until all running nodes have replayed what the primary has now, or stored it as a witness, and returns the primary.
sub settle
{
	my ($self) = @_;
	return $self->wait_for(
		'all nodes to follow the primary',
		sub {
			my $primary = $self->primary;
			my $lsn = $self->try($primary, 'SELECT pg_current_wal_flush_lsn()')->{out} or return 0;
			my $reached = "CASE application_name WHEN 'paxoskv node ${\($self->{witness} // 0)}' THEN flush_lsn ELSE replay_lsn END";
			my $count = "SELECT count(*) FROM pg_stat_replication WHERE application_name LIKE 'paxoskv node _' AND $reached >= '$lsn'";
			for (1 .. 10)
			{
				return $primary if $self->try($primary, $count)->{out} eq $self->up_ids - 1;
				sleep 0.05;
			}
			return 0;
		});
}

sub change { my ($self, $script) = @_; $self->query($self->primary, $script); return $self->settle; }

# Returns how the node has rejoined since the last call: the words "discard" and "clone", in order.  A primary that is killed may have
# WAL that it has not sent, so unless_diverged => 1 omits the clones for that reason.
sub rejoins
{
	my ($self, $id, %options) = @_;
	my %words = ('replaced the data directory' => 'clone', 'discarded the data directory' => 'discard');
	my $log = slurp_file($self->node($id)->logfile, $self->{read}{$id} // 0);
	$self->{read}{$id} += length $log;
	$log =~ s/has WAL that the primary lacks(?:(?!is cloning the primary).)*?\Kpaxoskv has replaced//gs if $options{unless_diverged};
	return join ' ', map { $words{$_} } $log =~ /paxoskv has (\w+ the data directory)/g;
}

sub wait_for_log
{
	my ($self, $id, $pattern) = @_;
	return $self->wait_for("node $id to log $pattern", sub { slurp_file($self->node($id)->logfile, $self->{read}{$id} // 0) =~ $pattern });
}

# With paxoskv.suspend_at = 'clone_staged', the node then waits before it installs the clone.
sub wait_for_staged_clone
{
	my ($self, $id) = @_;
	my ($steward) = $self->pids_like($id, qr/steward/);
	my $stage = $self->node($id)->data_dir . '/paxoskv/pgsql_tmp_physical/stage';
	return $self->wait_for("node $id to stage a clone", sub { -e "$stage/global/pg_control" && `ps -o stat= --ppid $steward` =~ /^Z/ });
}

# One check: every running node with data returns that.
sub is_everywhere
{
	my ($self, $sql, $expected, $what, %options) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$self->settle;
	return is(join("\n", map { $self->query($_, $sql, %options) } $self->data_ids), join("\n", ($expected) x $self->data_ids), $what);
}

# ---------------------------------------------------------------- faults

# Keeps the primary's WAL from reaching any standby, until resume().  The log goes on.  Returns the senders.
sub hold_wal
{
	my ($self, $primary) = @_;
	my @senders = split ' ', $self->query($primary, 'SELECT pid FROM pg_stat_replication');
	$self->freeze_asleep($primary, @senders);
	return @senders;
}

# A process that is stopped while it holds a lock would stop the whole server.
sub freeze_asleep
{
	my ($self, $id, @pids) = @_;
	for my $pid (@pids)
	{
		$self->wait_for(
			"process $pid to sleep",
			sub {
				$self->freeze($id, $pid);
				my $state = $self->try($id, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", timeout => 2)->{out};
				return $state =~ /^(Activity|IPC|Client)$/ || !CORE::kill('CONT', $pid);
			});
	}
	return;
}

sub wait_for_commits
{
	my ($self, $primary, $count) = @_;
	$self->wait_for_sessions($primary, "wait_event = 'SyncRep'", $count);
	return split ' ', $self->query($primary, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
}

# Suspends the primary when the "chosen" requests have reached the standbys, and the "unsent" ones have only committed locally.
sub suspend
{
	my ($self, $primary, @sessions) = @_;
	$self->stall($primary, @sessions);
	my @senders = $self->hold_wal($primary);
	my $n_chosen = send_all('chosen', @sessions);
	$self->freeze_asleep($primary, $self->wait_for_commits($primary, $n_chosen));
	CORE::kill('CONT', @senders);
	my $lsn = $self->query($primary, 'SELECT pg_current_wal_flush_lsn()');
	$self->wait_for('the commits', sub { $self->query($primary, "SELECT bool_and(flush_lsn >= '$lsn') FROM pg_stat_replication") eq 't' });
	$self->hold_wal($primary);
	$self->wait_for_commits($primary, $n_chosen + send_all('unsent', @sessions));
	return $self->pause($primary);
}

# Kills the primary with a commit in its WAL that no other node has, and returns the next primary.
sub diverge
{
	my ($self, $statement) = @_;
	my $primary = $self->settle;
	my $client = $self->client($primary);
	$self->hold_wal($primary);
	$client->send($statement);
	$self->wait_for_commits($primary, 1);
	$self->kill($primary);
	return $self->primary(not => $primary);
}

1;
