package PaxosKV::Cluster;

# Real clusters for the TAP tests: servers of class PaxosKV::Node that form one paxoskv cluster.
#
#   my $cluster = PaxosKV::Cluster->new(nodes => 3);    # makes, starts, waits until a leader serves all of them
#   $cluster->put(1, 'apple', 'green');
#   is($cluster->get(2, 'apple'), 'green', 'read on another node');
#   my $leader = $cluster->leader;
#   $cluster->kill($leader);                            # kill -9, all processes of that node at once
#   $cluster->wait_for_leader(not => $leader);
#   $cluster->start($leader);
#   $cluster->wait_until_equal;                         # one slot, one state hash, on every living node
#
# Nodes are named by their id, from 1.  What the servers say is in tmp_check/log.

use strict;
use warnings;

use List::Util qw(min);
use PaxosKV::Config;
use PaxosKV::Ctl;
use PaxosKV::LogScan;
use PaxosKV::Node;
use PaxosKV::Psql;
use PaxosKV::Session;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time sleep);

# How long anything here waits; PG_TEST_TIMEOUT_DEFAULT of the environment raises it.
my $timeout = $PostgreSQL::Test::Utils::timeout_default || 60;

# Statements that have to succeed wait this long, whatever a test sets.
my $commit_timeout = PaxosKV::Config::COMMIT_TIMEOUT_SECONDS;

my @clusters;

# This is shared by all clusters, because a fault in one shard affects the others.
my $refusals_are_expected;

# new(nodes => 3, conf => 'settings of all', node_conf => { 2 => 'settings of one' }, node_init => { 2 => [ options of
# initdb in place of --no-locale ] }, install_path => where the programs of another server are, secret => 1, start => 1,
# grows => 1 where one node is to get others: see new_server(), faults => [ ids of nodes whose disk calls can be made to
# fail: see fault() ], links => 1 where links between nodes can be cut: see cut(), default_reads => 1: see only_queries_keys())
sub new
{
	my ($class, %options) = @_;
	my $self = bless { nodes => 3, conf => '', node_conf => {}, node_init => {}, secret => 1, start => 1, %options }, $class;
	push @clusters, $self;
	$self->{name} //= 'cluster' . @clusters;
	$self->{peer_port}{$_} = PostgreSQL::Test::Cluster::get_free_port() for 1 .. $self->{nodes};
	$self->{peers} //= join ',', map { "$_=127.0.0.1:$self->{peer_port}{$_}" } 1 .. $self->{nodes};
	# in a directory of its own: other tests that run at the same time have a cluster of that name, too
	$self->write_secret($self->{secret_file} = PostgreSQL::Test::Utils::tempdir() . '/secret', 'apple')
	  if $self->{secret};
	$self->add_node($_) for 1 .. $self->{nodes};
	if ($self->{start})
	{
		$self->start($self->ids);
		$self->create_extension($_) for $self->ids;
		$self->wait_until_formed if $self->{nodes} > 1;    # one node forms at its first command
	}
	return $self;
}

sub ids { my @ids = sort { $a <=> $b } keys %{ $_[0]{node} }; return @ids; }

# The PaxosKV::Node with that id.
sub node { return $_[0]{node}{ $_[1] } // die "there is no node $_[1]"; }

# Seconds after which what has to come does not come any more.
sub patience { return $timeout; }

sub peer_port { return $_[0]{peer_port}{ $_[1] }; }

sub write_secret
{
	my ($self, $file, $secret) = @_;
	open my $handle, '>', $file or die "$file: $!";
	chmod 0600, $file;
	print $handle "$secret\n";
	close $handle;
	return $file;
}

sub common_settings
{
	my ($self, $id) = @_;
	return PaxosKV::Config::guide_settings() . PaxosKV::Config::deviations('all') . <<SETTINGS;
paxoskv.node_id = $id
paxoskv.cluster_name = '$self->{name}'
SETTINGS
}

sub add_node
{
	my ($self, $id) = @_;
	my $node = PaxosKV::Node->new("$self->{name}_node$id" . ($self->{added}{$id}++ ? "_again$self->{added}{$id}" : ''),
		defined $self->{install_path} ? (install_path => $self->{install_path}) : ());
	$node->init($self->{node_init}{$id} ? (extra => [ '--encoding=UTF8', @{ $self->{node_init}{$id} } ]) : ());
	write_lines($node->data_dir . '/pg_hba.conf', PaxosKV::Config::hba_lines());
	$node->append_conf('postgresql.conf', $self->common_settings($id));
	# whoever makes disks fail waits for refusals: there the 5 s stay
	$node->append_conf('postgresql.conf', "paxoskv.commit_timeout = '${commit_timeout}s'\n") if !$self->{faults};
	if ($self->{nodes} > 1)
	{
		$node->append_conf('postgresql.conf', "paxoskv.peers = '$self->{peers}'\n");
		$node->append_conf('postgresql.conf', "paxoskv.secret_file = '$self->{secret_file}'\n") if $self->{secret};
	}
	$node->append_conf('postgresql.conf', $self->{conf});
	$node->append_conf('postgresql.conf', $self->{node_conf}{$id}) if defined $self->{node_conf}{$id};
	$self->{node}{$id} = $node;
	$node->append_conf('postgresql.conf', <<SETTINGS) if $self->{grows} && $self->{nodes} == 1;
paxoskv.peers = '$self->{peers}'
paxoskv.listen = '127.0.0.1:$self->{peer_port}{$id}'
paxoskv.secret_file = '$self->{secret_file}'
SETTINGS
	$self->{faults_file}{$id} = $node->basedir . '/disk_faults' if grep { $_ == $id } @{ $self->{faults} // [] };
	$self->{links_file}{$id} = $node->basedir . '/link_faults' if $self->{links};
	return $node;
}

# An empty server that is to join: started, with the extension, and waiting to be added.  Option new_install_path of the cluster
# selects its programs.
sub new_server
{
	my ($self, $id, $settings) = @_;
	my $join = join ',', map { "127.0.0.1:$self->{peer_port}{$_}" } $self->up_ids;
	my $count = ++$self->{servers}{$id};
	$self->{peer_port}{$id} = PostgreSQL::Test::Cluster::get_free_port();
	my $node = PaxosKV::Node->new("$self->{name}_node${id}" . ($count > 1 ? "_$count" : '') . '_new',
		defined $self->{new_install_path} ? (install_path => $self->{new_install_path}) : ());
	$node->init;
	write_lines($node->data_dir . '/pg_hba.conf', PaxosKV::Config::hba_lines());
	$node->append_conf('postgresql.conf', $self->common_settings($id) . <<SETTINGS . $self->{conf} . ($settings // ''));
paxoskv.commit_timeout = '${commit_timeout}s'
paxoskv.join = '$join'
paxoskv.listen = '127.0.0.1:$self->{peer_port}{$id}'
paxoskv.secret_file = '$self->{secret_file}'
SETTINGS
	$self->{node}{$id} = $node;
	$self->expect_snapshot($id);
	$self->start($id);
	$self->create_extension($id);
	return "127.0.0.1:$self->{peer_port}{$id}";
}

# One that has left: its server is stopped, and none of the cluster's any more.
sub forget_node
{
	my ($self, $id) = @_;
	$self->expect_refusals;
	$self->node($id)->stop('immediate') if $self->is_up($id);
	delete $self->{node}{$id};
	return;
}

# Stops these nodes, or all, and deletes their data, for a test that goes through many servers.
sub discard
{
	my ($self, @ids) = @_;
	for my $id (@ids ? @ids : $self->ids)
	{
		my $node = $self->node($id);
		$self->forget_node($id);
		$node->clean_node;
	}
	return;
}

sub create_extension
{
	my ($self, $id) = @_;
	my $answer = $self->try($id, 'CREATE EXTENSION paxoskv');
	die "node $id: CREATE EXTENSION: $answer->{err}" if !$answer->{ok};
	return;
}

# ---------------------------------------------------------------- announcements

# expect(ID or [IDS], 'KIND...', like => PATTERN, times => N): from now on, these nodes may log these kinds of PaxosKV::Alarms.
sub expect
{
	my ($self, $ids, $kinds, %options) = @_;
	$self->expect_refusals;
	for my $id (ref $ids ? @$ids : $ids)
	{
		PaxosKV::LogScan::announce($self->node($id), $_, %options) for split ' ', $kinds;
	}
	return;
}

# Each of these nodes may load one snapshot.
sub expect_snapshot { my ($self, @ids) = @_; return $self->expect(\@ids, 'snapshot', like => qr/has loaded/, times => 1); }

# From now on, query() and its relatives retry after 53000.  The methods that cause a fault call this themselves.
sub expect_refusals { $refusals_are_expected = 1; return; }

# Ends all announcements of alarms.
sub expect_no_more
{
	my ($self) = @_;
	PaxosKV::LogScan::withdraw($self->node($_)) for $self->ids;
	return;
}

# ---------------------------------------------------------------- statements

# Where statements run unless the test names a database.  The store is always in database "postgres".
sub database { return $_[0]{application_database} // 'postgres'; }

# A script on one node, in a session of its own, as psql runs it; never dies.  { ok, state => SQLSTATE or 'lost' or
# 'timeout', out, err, seconds }
sub try
{
	my ($self, $id, $script, %options) = @_;
	my @target = ($self->node($id), $options{database} // $self->database, $options{timeout} // $timeout);
	my @statements = PaxosKV::Session::split_script($script);
	my $is_local = !$self->{default_reads} && only_queries_keys($script);
	local $ENV{PGOPTIONS} = '-c paxoskv.read_consistency=local ' . ($ENV{PGOPTIONS} // '') if $is_local;
	my $begun = time;
	my $result =
		!@statements ? run_by_psql(@target, $script)
	  : $self->{pollers} && @statements == 1 && only_observes($script) ? $self->poll(@target, $script)
	  : run_in_session(@target, @statements);
	my $state = $result->{ok} ? '00000' : $result->{timed_out} ? 'timeout' : $result->{err} =~ /(?:ERROR|FATAL):  (\w{5}):/ ? $1 : 'lost';
	return { %$result{qw(ok out err)}, state => $state, seconds => time - $begun };
}

# Such a script is meant to show one node's own copy, so it gets "local" consistency, unless the cluster has option default_reads.
sub only_queries_keys
{
	my ($script) = @_;
	return $script =~ /\bpaxoskv\.(?:kv|data|owned_keys|leases|locks|usage|histories)\b/ && $script !~ /\bpaxos_(?!status)\w+\(/;
}

sub run_in_session
{
	my ($node, $database, $seconds, @statements) = @_;
	return PaxosKV::Session->new($node, $database)->run($seconds, @statements);
}

sub run_by_psql
{
	my ($node, $database, $seconds, $script) = @_;
	my ($out, $err, $timed_out) = ('', '', 0);
	my $code = eval {
		$node->psql(
			$database, $script,
			stdout => \$out, stderr => \$err, on_error_die => 0, timeout => $seconds,
			timed_out => \$timed_out, extra_params => [ '-v', 'VERBOSITY=verbose', '-v', 'ON_ERROR_STOP=1' ]);
	};
	# psql that finds no server may be gone before the statement is written to it
	die $@ if !defined $code && $@ !~ /Broken pipe/;
	# After a timeout the exit code may be 0.
	return { ok => defined $code && $code == 0 && !$timed_out, timed_out => $timed_out, out => $out, err => $err };
}

# Whether a statement only reads a status view, so that it is idempotent and leaves nothing behind in its session.
sub only_observes
{
	my ($statement) = @_;
	return $statement =~ /^SELECT\b.*\bFROM (?:paxos_status\(\)|paxoskv\.\w++(?!\s*\()|pg_stat_activity|pg_locks)/s
	  && $statement =~ s/'[^']*'//gr !~ /\b(?:paxos_(?!status)|pg_)\w+\(/;
}

# Within wait_for(), such statements share one session per node, which saves a backend per poll.  If that session has ended,
# the server may have restarted, so a new session decides.
sub poll
{
	my ($self, $node, $database, $seconds, $statement) = @_;
	my $key = join "\0", $node->name, $database, map { $_ // '' } @ENV{qw(PGUSER PGOPTIONS)};
	my $reused = delete $self->{pollers}{$key};
	my $session = $reused // PaxosKV::Session->new($node, $database);
	my $result = $session->run($seconds, $statement);
	$self->{pollers}{$key} = $session if $result->{ok};
	return $result if $result->{ok} || $result->{timed_out} || !$reused || $result->{err} =~ /^ERROR:/m;
	return $self->poll($node, $database, $seconds, $statement);
}

# Whether to repeat a statement that was refused with 53000.  A cluster needs time to recover from a fault that the test has caused.
# Without one, only a lost majority is excused, because a busy machine can starve a node, and the test's output then reports it.
sub should_retry
{
	my ($self, $answer, $until) = @_;
	return 0 if $answer->{state} ne '53000' || time > $until;
	my $error = $answer->{err} // "@{ $answer->{rows} }";
	return 0 if !$refusals_are_expected && $error !~ /cannot reach a majority/;
	($refusals_are_expected ? \&note : \&diag)->("retrying after $error") if $until != ($self->{reported_retry} // 0);
	$self->{reported_retry} = $until;
	return 1;
}

# As try(), but with a long timeout and the retries of should_retry().
sub answer
{
	my ($self, $id, $statement, %options) = @_;
	local $ENV{PGOPTIONS} = "-c paxoskv.commit_timeout=${commit_timeout}s";
	my $until = time + $timeout;
	while (1)
	{
		my $answer = $self->try($id, $statement, timeout => 5 * $timeout, %options);
		return $answer if !$self->should_retry($answer, $until);
		sleep 0.05;
	}
}

# One statement that has to succeed; its output.  A test of refusals uses try.
sub query
{
	my ($self, $id, $statement, %options) = @_;
	my $answer = $self->answer($id, $statement, %options);
	return $answer->{out} if $answer->{ok};
	die "node $id: $statement\n$answer->{state}: $answer->{err}";
}

sub quote { my ($text) = @_; $text =~ s/'/''/g; return "'$text'"; }

# The revision.
sub put
{
	my ($self, $id, $key, $value) = @_;
	return $self->query($id, 'SELECT paxos_put(' . quote($key) . ', ' . quote($value) . ')');
}

# The value, '' where the key is absent; consistency as given, or linearizable.
sub get
{
	my ($self, $id, $key, $consistency) = @_;
	return $self->query($id,
		'SELECT paxos_get(' . quote($key) . ', consistency => ' . quote($consistency // 'linearizable') . ')');
}

# A connection that stays open and can be asked without waiting: see PaxosKV::Psql.
sub client
{
	my ($self, $id) = @_;
	my $node = $self->node($id);
	return PaxosKV::Psql->new(host => $node->host, port => $node->port, name => $id, user => scalar getpwuid($<),
		psql => $node->installed_command('psql'), connect_timeout => $timeout, database => $self->database);
}

# As client(), for statements that have to succeed.
sub patient_client
{
	my ($self, $id) = @_;
	local $ENV{PGOPTIONS} = "-c paxoskv.commit_timeout=${commit_timeout}s";
	return $self->client($id);
}

# As answer(), of such a client.
sub ask
{
	my ($self, $client, $statement) = @_;
	my $until = time + $timeout;
	while (1)
	{
		my $answer = $client->ask($statement);
		return $answer if !$self->should_retry($answer, $until);
		sleep 0.05;
	}
}

# With PAXOSKV_TEST_AGED, takes the cluster past what it remembers of request IDs, of events for watchers, and of its log.
sub age_if_asked
{
	my ($self) = @_;
	return unless $ENV{PAXOSKV_TEST_AGED};
	$self->query($_, "ALTER SYSTEM SET paxoskv.log_retention = '16MB'"), $self->node($_)->reload for $self->ids;
	my $puts = "SELECT count(paxos_put('k', repeat('x', 1000), 'aging', gen_random_uuid()::text)) FROM generate_series(1, 500)";
	$self->at_once(($puts) x 54) for 1 .. 4;
	sleep 300;    # O8: until then, no ID is dropped
	$self->wait_for(
		'the cluster to forget its beginning',
		sub {
			$self->query(1, "SELECT paxos_clear('aging', request_id => gen_random_uuid()::text)");
			return $self->query(1, 'SELECT newest_dropped > 0 AND first_slot > 1 FROM paxoskv.state, paxos_status()') eq 't';
		});
	return;
}

# Runs a statement of each client at once, client i through one node; the answers, in the order of clients.  What was refused
# for the moment is sent again.
sub at_once
{
	my ($self, @statements) = @_;
	my @ids = $self->ids;
	my @clients = map { $self->patient_client($ids[ $_ % @ids ]) } 0 .. $#statements;
	my $until = time + $timeout;
	$clients[$_]->send($statements[$_]) for 0 .. $#statements;
	my @answers = $self->answers_of(@clients);
	while (my @refused = grep { $self->should_retry($answers[$_], $until) } 0 .. $#answers)
	{
		sleep 0.05;
		$clients[$_]->send($statements[$_]) for @refused;
		@answers[@refused] = $self->answers_of(@clients[@refused]);
	}
	return @answers;
}

# The answers of clients that were sent a statement each, in their order; waits for all of them.
sub answers_of
{
	my ($self, @clients) = @_;
	my @answers;
	for my $client (@clients)
	{
		my $answer;
		1 until $answer = $client->receive;
		push @answers, $answer;
	}
	return @answers;
}

# A column of paxos_status().
sub status
{
	my ($self, $id, $column) = @_;
	return $self->query($id, "SELECT $column FROM paxos_status()", database => 'postgres');
}

# Whether a node refuses reads and writes at once because it has no majority; "quorum" in its status may tell so earlier.
sub refuses { my ($self, $id) = @_; return $self->try($id, 'SELECT paxos_sync()')->{err} =~ /cannot reach a majority/; }

# A VACUUM FULL of a table queues behind a reader of it, and whoever wants that table behind the VACUUM FULL, for as long as
# that likes.  Returns what ends it.
sub hold_table
{
	my ($self, $id, $table) = @_;
	my ($reader, $vacuum) = map { $self->client($id) } 1, 2;
	$reader->ask($_) for 'BEGIN', 'SET LOCAL paxoskv.read_consistency = local', "SELECT count(*) FROM $table";
	my $pid = $vacuum->ask('SELECT pg_backend_pid()')->{value};
	$vacuum->send("VACUUM FULL $table");
	$self->wait_for('VACUUM FULL to queue for its lock', sub {
			$self->query($id, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") > 0;
		});
	return sub { $reader->ask('COMMIT'); $self->answers_of($vacuum); return; };
}

# ---------------------------------------------------------------- waiting

# Sleeps between two attempts.  Each can cost a backend, so the pause grows with the time that has passed since the first.
sub back_off
{
	my ($begun) = @_;
	sleep min(0.02 + (time - $begun) / 8, 0.25);
	return;
}

# wait_for('what is awaited', sub { ... true at last }, seconds): dies with that text when it never is
sub wait_for
{
	my ($self, $what, $condition, $seconds) = @_;
	my $begun = time;
	my $until = $begun + ($seconds // $timeout);
	local $self->{pollers} = $self->{pollers} // {};
	while (time < $until)
	{
		my $result = $condition->();
		return $result if $result;
		back_off($begun);
	}
	die "waited in vain for $what\n" . $self->describe;
}

# As is() of a statement's output, for a view that follows a moment after what was done through another node.
sub comes_to_show
{
	my ($self, $id, $statement, $expected, $what) = @_;
	my $shown;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	eval { $self->wait_for($what, sub { ($shown = $self->query($id, $statement)) eq $expected }) } or diag($@);
	return is($shown, $expected, $what);
}

# What each node says of itself, for a failing test's output.
sub describe
{
	my ($self) = @_;
	return join '', map {
		my $answer = $self->is_up($_) ? $self->try($_, 'SELECT * FROM paxos_status()', timeout => 5, database => 'postgres') : undef;
		"# node $_: " . ($answer ? $answer->{ok} ? $answer->{out} : $answer->{err} : 'down') . "\n"
	} $self->ids;
}

sub up_ids { my ($self) = @_; return grep { $self->is_up($_) && !$self->{paused}{$_} } $self->ids; }

# Until every living node names the same leader and serves a linearizable read; the leader's id.
sub wait_until_formed
{
	my ($self, $seconds) = @_;
	my $leader = $self->wait_for_leader(seconds => $seconds);
	for my $id ($self->up_ids)
	{
		$self->wait_for("a read through node $id", sub { $self->try($id, 'SELECT paxos_sync()')->{ok} }, $seconds);
	}
	return $leader;
}

# The id of the node that says it leads, if all living ones agree; undef otherwise.
sub leader
{
	my ($self) = @_;
	my (%named, @leading);
	for my $id ($self->up_ids)
	{
		my $answer = $self->try($id, 'SELECT role, leader_id FROM paxos_status()', timeout => 10);
		return unless $answer->{ok};
		my ($role, $leader) = split /\|/, $answer->{out};
		$named{ $leader // '' } = 1;
		push @leading, $id if $role eq 'leader';
	}
	return if @leading != 1 || keys %named != 1 || !$named{ $leading[0] };
	return $leading[0];
}

# wait_for_leader(not => ID, seconds => N): the id of the leader that all living nodes follow
sub wait_for_leader
{
	my ($self, %options) = @_;
	my $not = $options{not} // 0;
	return $self->wait_for('a leader that all living nodes follow', sub {
			my $leader = $self->leader;
			return defined $leader && $leader != $not ? $leader : undef;
		}, $options{seconds});
}

# The nodes that agree, as paxos_verify() on one of them says: who is not connected at that moment would not be asked.
sub agreeing
{
	my ($self, $id) = @_;
	my @ids = $self->up_ids;
	my (%agrees, %differs);
	$self->wait_for("node $id to know of each of nodes @ids whether it agrees", sub {
			%agrees = map { split /\|/, $_, 2 } split /\n/, $self->query($id, 'SELECT node_id, agrees FROM paxos_verify()');
			# A node that differs repairs itself, so a later round would not show it.
			$differs{$_} = 1 for grep { $agrees{$_} eq 'f' } @ids;
			return !grep { $agrees{$_} eq '' && !$differs{$_} } @ids;
		});
	return scalar grep { !$differs{$_} } @ids;
}

# Until a node is connected to all others: who is not connected is not asked for anything.
sub wait_until_connected
{
	my ($self, $id) = @_;
	$self->wait_for("node $id to be connected to all",
		sub { $self->query($id, 'SELECT bool_and(connected) FROM paxoskv.nodes') eq 't' });
	return;
}

# Until every living node (or those named) is at one slot with one state hash, and that slot is at least the
# highest any of them had chosen when this began.  Dies when they never meet or differ; returns the hash.
sub wait_until_equal
{
	my ($self, @ids) = @_;
	@ids = $self->up_ids unless @ids;
	my ($target) = sort { $b <=> $a } map { $self->status($_, 'chosen_slot') } @ids;
	my %hashes;
	$self->wait_for("nodes @ids at one slot from $target on", sub {
			my %slots;
			%hashes = ();
			for my $id (@ids)
			{
				my ($slot, $hash) = split /\|/, $self->query($id, 'SELECT applied_slot, state_hash FROM paxos_status()');
				$slots{$slot} = 1;
				$hashes{$hash} = 1;
				return 0 if $slot < $target;
			}
			return keys %slots == 1;
		});
	die "state hashes differ at one slot: @{[ sort keys %hashes ]}\n" . $self->describe if keys %hashes != 1;
	return (keys %hashes)[0];
}

# Returns a line that describes the first difference between two long texts, or an empty string.
sub first_difference
{
	my ($got, $expected) = @_;
	my @got = split /\n/, $got;
	my @expected = split /\n/, $expected;
	my $line = 0;
	$line++ while $line < @got && $line < @expected && $got[$line] eq $expected[$line];
	return $line == @got && $line == @expected ? '' : sprintf 'line %d: "%.300s" instead of "%.300s"', $line + 1,
	  $got[$line] // 'the end', $expected[$line] // 'the end';
}

# ---------------------------------------------------------------- backups

# Takes a backup on that node, and returns its path.
sub back_up
{
	my ($self, $id) = @_;
	my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
	my ($status, undef, $errors) = PaxosKV::Ctl->new($self, $id)->run('backup', '--fast', $file);
	die "the backup has failed: $errors" if $status != 0;
	return $file;
}

# Returns a new cluster of one node that has restored a backup or an archive.
sub restored
{
	my ($class, $path) = @_;
	my $self = $class->new(nodes => 1);
	my ($status, undef, $errors) = PaxosKV::Ctl->new($self)->run('restore', $path);
	die "the restore has failed: $errors" if $status != 0;
	$self->wait_until_formed;
	return $self;
}

# ---------------------------------------------------------------- processes

# All processes of a node, the postmaster first: each has the data directory as its working directory.
sub pids
{
	my ($self, $id) = @_;
	my $data = $self->node($id)->data_dir;
	my $postmaster = ($self->node($id)->pid_file)[0] // 0;
	my @pids = grep { (readlink("/proc/$_/cwd") // '') eq $data } map { m{(\d+)$} } glob '/proc/[0-9]*';
	@pids = sort { ($b == $postmaster) <=> ($a == $postmaster) || $a <=> $b } @pids;
	return @pids;
}

# Those whose title matches the pattern.  Any process may exit meanwhile.
sub pids_like
{
	my ($self, $id, $pattern) = @_;
	return grep { (eval { PostgreSQL::Test::Utils::slurp_file("/proc/$_/cmdline") } // '') =~ $pattern } $self->pids($id);
}

# Whether any process of a node is left.  The postmaster is checked first, because pids() scans all processes.
sub is_up
{
	my ($self, $id) = @_;
	my $node = $self->node($id);
	my ($postmaster) = $node->pid_file or return 0;
	return (readlink("/proc/$postmaster/cwd") // '') eq $node->data_dir || $self->pids($id) > 0;
}

# The process id of 'consensus' or 'apply'; waits for one between two lives.
sub worker_pid
{
	my ($self, $id, $which) = @_;
	return $self->wait_for("a $which worker of node $id",
		sub { $self->query($id, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv $which worker'") });
}

# Stops the consensus workers of all other nodes, while node ID ('leader': the one that leads) is served by one leader:
# prepare(ID) runs before that, and if another one has come to lead meanwhile, all of it is done again.  Returns the id, what
# prepare returned, and what lets the workers go on.
sub hold_others
{
	my ($self, $which, $prepare) = @_;
	$self->expect_refusals;
	my @held;
	my $release = sub { CORE::kill('CONT', @held); return; };
	my ($id, $prepared);
	$self->wait_for('a leader that stays', sub {
			my $leader = $self->wait_until_formed;
			$id = $which eq 'leader' ? $leader : $which;
			my $led = "SELECT leader_id, ballot, session FROM paxos_status() WHERE leader_id = $leader";
			$prepared = $prepare->($id);
			my $before = $self->query($id, $led);
			@held = map { $self->worker_pid($_, 'consensus') } grep { $_ != $id } $self->up_ids;
			CORE::kill('STOP', @held);
			sleep 0.3;    # what was still under way arrives, and the status is published each 100 ms
			return 1 if $before ne '' && $self->query($id, $led) eq $before;
			$release->();
			return 0;
		});
	return ($id, $prepared, $release);
}

# Starts these nodes in parallel.
sub start
{
	my ($self, @ids) = @_;
	for my $id (@ids)
	{
		$self->disarm($id);
		local %ENV = (%ENV, $self->environment($id));
		$self->node($id)->launch;
	}
	$self->node($_)->await_start for @ids;
	return;
}

# Stops all of these nodes, and then starts them with the programs in $path, or with the current ones.
sub restart_with
{
	my ($self, $path, @ids) = @_;
	$self->stop($_) for grep { $self->is_up($_) } @ids;
	$self->node($_)->{_install_path} = $path for @ids;
	return $self->start(@ids);
}

# No setting lowers the number of request IDs that a cluster remembers, so this edits the stored configuration of each node
# while paxoskv is not loaded.  Each ID is then kept for 3 ms times that number, or for no time at all if it is below 1,000.
sub keep_request_ids
{
	my ($self, $count) = @_;
	$self->query(1, q{SELECT paxos_delete('k')});    # forms the cluster
	$self->wait_until_equal;
	$self->query($_, 'CHECKPOINT') for $self->ids;
	$self->node($_)->stop('immediate') for $self->ids;    # a leader's handover would bring back the original configuration
	for my $id ($self->ids)
	{
		my $node = $self->node($id);
		$node->append_conf('postgresql.conf', "shared_preload_libraries = ''");
		$node->start;
		$self->query($id, sprintf q{UPDATE paxoskv.state SET config = overlay(config PLACING '\x%s' FROM 26)}, unpack 'H*', pack 'V', $count);
		$node->stop;
		$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'");
	}
	$self->start($self->ids);
	return $self->wait_until_formed;
}

# Of a server whose disk calls can be made to fail, or whose links can be cut.
sub environment
{
	my ($self, $id) = @_;
	my %file = (disk => $self->{faults_file}{$id}, link => $self->{links_file}{$id});
	my @kinds = grep { defined $file{$_} } sort keys %file or return;
	return (LD_PRELOAD => join(' ', map { "$ENV{TESTDIR}/${_}_faults.so" } @kinds),
		map { ('PAXOSKV_' . uc($_) . '_FAULTS' => $file{$_}) } @kinds);
}

# From now on a node's calls fail as these lines say, which test/faults/disk_faults.c explains; no line: none of them.
sub fault
{
	my ($self, $id, @lines) = @_;
	$self->expect_refusals;
	write_lines($self->{faults_file}{$id} // die("node $id was started without faults"), @lines);
	return;
}

# From now on these links are cut, and no others: cut([1, 2], [2, 3])
sub cut
{
	my ($self, @links) = @_;
	$self->expect_refusals;
	for my $id ($self->ids)
	{
		my @others = map { my ($one, $other) = @$_; $one == $id ? $other : $other == $id ? $one : () } @links;
		write_lines($self->{links_file}{$id} // die('the cluster was made without links'), map { $self->peer_port($_) } @others);
	}
	return;
}

# All at once: whoever reads the file has the old lines or the new ones.
sub write_lines
{
	my ($file, @lines) = @_;
	open my $handle, '>', "$file.new" or die "$file.new: $!";
	print $handle map { "$_\n" } @lines;
	close $handle;
	rename "$file.new", $file or die "$file: $!";
	return;
}

# Shuts a node down, by default in fast mode.
sub stop
{
	my ($self, $id, $mode) = @_;
	$self->expect_refusals;
	%{ $self->{pollers} } = () if $self->{pollers};    # a smart shutdown would wait for them
	$self->node($id)->stop($mode // 'fast');
	return;
}

# kill -9 of all processes of a node at once, as if its machine had died; returns when the last one is gone
sub kill
{
	my ($self, $id) = @_;
	# one that is forked just now could wait for ever for a lock of the dead
	$self->wait_for("the processes of node $id to be killed", sub { !CORE::kill('KILL', $self->pids($id)) });
	$self->after_kill($id);
	return;
}

# kill -9 of the postmaster only; the others notice and end by themselves
sub kill_postmaster
{
	my ($self, $id) = @_;
	CORE::kill('KILL', ($self->pids($id))[0]);
	$self->after_kill($id);
	return;
}

# Sends a signal to some processes of a node.  After SIGKILL, the postmaster restarts all others.
sub signal
{
	my ($self, $id, $signal, @pids) = @_;
	$self->expect_refusals;
	$self->expect($id, 'kill', like => qr/\(PID $_\)/) for $signal eq 'KILL' ? @pids : ();
	return CORE::kill($signal, @pids);
}

sub after_kill
{
	my ($self, $id) = @_;
	$self->expect_refusals;
	my $node = $self->node($id);
	my $data = $node->data_dir;
	# A thread that waits for the disk outlives its process' entry in /proc, and no server starts while it has the segment.
	$self->wait_for("the end of node $id", sub { !$self->is_up($id) && !(segment_of($data))[1] });
	delete $self->{paused}{$id};
	forget_segment($data);
	# a killed postmaster that nobody collects stays a zombie, which the next one would take for a living server
	my ($pid, undef, undef, $port, $sockets) = split /\n/, slurp_file("$data/postmaster.pid");
	unlink "$data/postmaster.pid", "$sockets/.s.PGSQL.$port.lock" if CORE::kill(0, $pid);
	$node->{_pid} = undef;
	return;
}

# The id of a server's System V segment, and how many processes have it; undef where there is none.
sub segment_of
{
	my ($data) = @_;
	my (undef, $id) = split ' ', (split /\n/, slurp_file("$data/postmaster.pid"))[6] // '';
	my ($attached) = map { (split)[6] } grep { (split)[1] eq ($id // '') } split /\n/, slurp_file('/proc/sysvipc/shm');
	return ($id, $attached);
}

# Gives back the segment that a killed server left and that only its next start would remove.
sub forget_segment
{
	my ($id, $attached) = segment_of(@_);
	system('ipcrm', '-m', $id) if defined $attached && $attached == 0;
	return;
}

# An image of the disk has the files' times of birth as they are.  This copy has others, so what says which they were goes.
sub copy_image
{
	my ($self, $from, $to) = @_;
	PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $from, $to);
	unlink "$to/paxoskv/pgsql_tmp_log/metadata.birth" or die "$to: $!";
	return;
}

# SIGSTOP and SIGCONT to all processes of a node
sub pause
{
	my ($self, $id) = @_;
	$self->expect_refusals;
	CORE::kill('STOP', ($self->pids($id))[0]);
	CORE::kill('STOP', $self->pids($id));
	$self->{paused}{$id} = 1;
	return;
}

# Also ends freeze() and suspend_at().
sub resume
{
	my ($self, $id) = @_;
	CORE::kill('CONT', $self->pids($id));
	delete $self->{paused}{$id};
	my $suspension = $self->disarm($id) or return;
	my ($node, $pid) = ($self->node($id), $suspension->{pid});
	$node->reload;
	# Otherwise the process could miss this change of the setting, if the test arms the same point again.
	$self->wait_for("process $pid to resume", sub { !CORE::kill(0, $pid) || $node->log_contains(qr/\[$pid\].*has resumed from/, $suspension->{offset}) })
	  if $pid;
	return;
}

# Stops some of a node's processes, until resume() or the end of the test.
sub freeze
{
	my ($self, $id, @pids) = @_;
	$self->expect_refusals;
	CORE::kill('STOP', @pids);
	$self->{frozen}{$id} = 1;
	return;
}

# From now on, the node's processes wait at this injection point, until resume() or start().
sub suspend_at
{
	my ($self, $id, $point) = @_;
	my $node = $self->node($id);
	$self->expect_refusals;
	$self->{suspensions}{$id} = { point => $point, offset => -s $node->logfile };
	$node->append_conf('postgresql.conf', "paxoskv.suspend_at = '$point'");
	$node->reload;
	return $self->wait_for("node $id to reload", sub { $self->query($id, 'SHOW paxoskv.suspend_at') eq $point });
}

# Returns the ID of the first process that has reached the point.
sub wait_until_suspended
{
	my ($self, $id) = @_;
	my $suspension = $self->{suspensions}{$id};
	my $line = qr/\[(\d+)\].*paxoskv is suspended at step "$suspension->{point}"/;
	return $suspension->{pid} = $self->wait_for("node $id to reach $suspension->{point}",
		sub { slurp_file($self->node($id)->logfile, $suspension->{offset}) =~ $line && $1 });
}

# Suspends a background worker, such as 'apply worker', between two rounds of its work, where it holds no lock.
sub suspend_worker
{
	my ($self, $id, $type) = @_;
	$self->suspend_at($id, "paxoskv $type");
	return $self->wait_until_suspended($id);
}

sub disarm
{
	my ($self, $id) = @_;
	my $suspension = delete $self->{suspensions}{$id} or return;
	$self->node($id)->append_conf('postgresql.conf', "paxoskv.suspend_at = ''");
	return $suspension;
}

# A paused server would make the end of a test, which stops what it started, wait for ever.
END
{
	local $?;
	for my $cluster (@clusters)
	{
		$cluster->resume($_) for map { keys %{ $cluster->{$_} } } qw(paused frozen);
	}
}

# Returns the bytes that a process uses in its TopMemoryContext and in all of its memory contexts, or nothing if it has exited.
sub memory_in_use
{
	my ($self, $id, $pid) = @_;
	my $log = $self->node($id)->logfile;
	my $offset = -s $log;
	my @bytes;
	$self->query($id, "SELECT pg_log_backend_memory_contexts($pid)");
	$self->wait_for("the memory contexts of process $pid", sub {
			@bytes = slurp_file($log, $offset) =~ /\[$pid\].* (?:TopMemoryContext|Grand total): .* (\d+) used/g;
			return @bytes == 2 || !CORE::kill 0, $pid;
		});
	return @bytes;
}

1;
