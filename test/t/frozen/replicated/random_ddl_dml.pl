# Replicated tables behave like ordinary ones.  Random DDL and DML (random_ddl_dml.grammar) goes to random nodes of a cluster and
# to a plain server, the oracle; each statement must have the same outcome on both, and leave the same rows.  Meanwhile nodes are
# paused, restarted, killed, vacuumed and rebuilt from a snapshot, so that they apply the same commands in different batches
# and on different physical layouts.
#
#   PAXOSKV_TEST_SEED      the first seed
#   PAXOSKV_TEST_STEPS     steps per seed
#   PAXOSKV_TEST_SECONDS   start over with a new cluster and the next seed until this time is up (make check-large)
#   PAXOSKV_TEST_WITHOUT   types and actions to leave out, separated by commas, to narrow down a failure

use strict;
use warnings;

use List::Util qw(any sum0);
use PaxosKV::Cluster;
use PaxosKV::Node;
use PaxosKV::Psql;
use PaxosKV::Random;
use PaxosKV::RandomSQL;
use PaxosKV::RandomTypes qw(%TYPES @TYPE_SETUP);
use PostgreSQL::Test::Utils;
use Test::More;

use constant STEPS_PER_FAULT => 100;

my $seconds = $ENV{PAXOSKV_TEST_SECONDS} // 0;
my $first_seed = $ENV{PAXOSKV_TEST_SEED} // ($seconds ? time : 1);
my $steps_per_seed = $ENV{PAXOSKV_TEST_STEPS} // ($seconds ? 2000 : 500);
my @without = split /\s*,\s*/, $ENV{PAXOSKV_TEST_WITHOUT} // '';

my $conf = "autovacuum = off\nlog_statement = none\n";
my $copy_file = PostgreSQL::Test::Utils::tempdir() . '/copy_data';

my $oracle;      # a session on the plain server
my %outcomes;    # over all seeds: {action => {done | failed SQLSTATE | refused SQLSTATE => steps}}

# The state of one seed's run.  Faults and the choice of nodes have their own random stream.
my ($cluster, $generator, $random, %sessions, @transcript);

# ---------------------------------------------------------------- sessions

sub server_of { my ($session) = @_; return $session->name =~ s/^(?=\d)/node /r; }

sub ask
{
	my ($session, $sql) = @_;
	$session->send($sql);
	return $session->await(PaxosKV::Cluster->patience) // die server_of($session) . " did not answer: $sql\n";
}

# The lines that a statement returns, which must succeed.  53000 means that a node has no majority at the moment.
sub lines
{
	my ($session, $sql) = @_;
	my $answer = ask($session, $sql);
	$cluster->wait_for('a majority', sub { ($answer = ask($session, $sql))->{state} ne '53000' }) if $answer->{state} eq '53000';
	die server_of($session) . ": $sql\n$answer->{state} @{ $answer->{rows} }\n" if $answer->{state} ne '00000';
	return @{ $answer->{rows} };
}

# Without QUIET, psql prints command tags, and so the row counts.
sub prepare_session
{
	my ($session) = @_;
	lines($session, "\\set QUIET off\nSET client_min_messages = error");
	lines($session, "SET $_") for 'search_path = replicated, public', q{timezone = 'UTC'}, q{datestyle = 'ISO, YMD'};
	return $session;
}

# The session on a node, after the node has applied all earlier steps.
sub synced_session
{
	my ($id) = @_;
	if (!$sessions{$id})
	{
		$sessions{$id} = prepare_session($cluster->patient_client($id));
		lines($sessions{$id}, 'SET paxoskv.replicate_definitions = on');
	}
	lines($sessions{$id}, 'SELECT paxos_sync()');
	lines($sessions{$id}, 'DISCARD PLANS') if delete $sessions{$id}{has_old_plans};
	return $sessions{$id};
}

sub start_oracle
{
	my $node = PaxosKV::Node->new('oracle');
	$node->init;
	$node->append_conf('postgresql.conf', $conf);
	$node->start;
	return prepare_session(PaxosKV::Psql->new(host => $node->host, port => $node->port, name => 'the oracle',
		user => scalar getpwuid($<), psql => $node->installed_command('psql'), connect_timeout => PaxosKV::Cluster->patience));
}

sub reset_oracle
{
	lines($oracle, $_) for 'DROP SCHEMA IF EXISTS replicated CASCADE', 'CREATE SCHEMA replicated';
	return;
}

# ---------------------------------------------------------------- comparing

# Dies unless a query returns the same lines, in any order, in all sessions.
sub compare_results
{
	my ($what, $sql, $reference, @others) = @_;
	my @expected = lines($reference, $sql);
	for my $session (@others)
	{
		my %surplus;
		$surplus{$_}++ for lines($session, $sql);
		$surplus{$_}-- for @expected;
		my @differences = map { ($surplus{$_} > 0 ? '+' : '-') . " $_\n" } grep { $surplus{$_} } sort keys %surplus;
		die "$what differ between " . server_of($reference) . ' (-) and ' . server_of($session) . " (+):\n", @differences if @differences;
	}
	return;
}

sub is_same_outcome
{
	my ($step, $sql, $got, $expected) = @_;
	my @classes = map { substr($_->{state}, 0, 2) } $got, $expected;
	if ($got->{state} eq '00000' && $expected->{state} eq '00000')
	{
		# paxos_define() returns a revision instead of a command tag.
		return $step->{is_ddl} || join("\n", sort @{ $got->{rows} }) eq join("\n", sort @{ $expected->{rows} });
	}
	return 1 if $classes[0] eq $classes[1];
	return 1 if $got->{state} ne '00000' && $expected->{value} =~ /index row (?:size|requires)/;

	# If several rows of a scan would raise an error, their physical order decides which one does.
	return $sql !~ /^(?:INSERT|COPY)/ && !any { !/^(?:22|23|54|P0)$/ } @classes;
}

# Whether a long value fits a GiST page depends on the index's layout, which differs between servers.
sub overflows_index_page
{
	my ($answer) = @_;
	return $answer->{state} ne '00000' && $answer->{value} =~ /failed to add item to index page/;
}

# The cluster may refuse DDL that it cannot replicate, and whatever exceeds one of its limits.
sub is_refusal
{
	my ($step, $answer) = @_;
	return $answer->{state} eq '54000' || ($step->{is_ddl} && $answer->{state} eq '0A000') || overflows_index_page($answer);
}

# ---------------------------------------------------------------- steps

# COPY reads from a file, because psql would take inline data for SQL if the command failed before it started to read.
sub run_statement
{
	my ($session, $statement) = @_;
	return ask($session, $statement->{sql}) if !defined $statement->{copy_data};
	unlink $copy_file;
	append_to_file($copy_file, $statement->{copy_data});
	return ask($session, $statement->{sql} =~ s/STDIN$/'$copy_file'/r);
}

# The answers to a step's statements.  A step that is refused, or finds no majority, is rolled back and ends with that answer.
sub run_on_node
{
	my ($session, $step) = @_;
	my @answers;
	for my $statement (@{ $step->{statements} })
	{
		my $as_call = $step->{is_ddl} && $step->{use_paxos_define};
		push @answers, run_statement($session, $as_call ? { sql => 'SELECT paxos_define(' . PaxosKV::Cluster::quote($statement->{sql}) . ')' } : $statement);
		next if $answers[-1]{state} ne '53000' && !is_refusal($step, $answers[-1]);
		lines($session, 'ROLLBACK');
		last;
	}
	return @answers;
}

# Runs a step on the oracle, and dies unless the outcomes equal the node's answers.  Returns the step's outcome.
sub run_on_oracle
{
	my ($step, @answers) = @_;
	my ($outcome, $has_overflowed) = ('done', 0);
	for my $statement (@{ $step->{statements} })
	{
		my ($got, $expected) = (shift @answers, run_statement($oracle, $statement));
		# The cluster refuses such a value at COMMIT at the latest, so it cannot have kept it.  The comparison of rows checks that.
		$has_overflowed ||= overflows_index_page($expected);
		die "different outcomes of $statement->{sql}\n", map { "$_->[0]: $_->[1]{state} " . join("\n", @{ $_->[1]{rows} }) . "\n" }
		  [ 'the cluster', $got ], [ 'the oracle', $expected ]
		  if !$has_overflowed && !is_same_outcome($step, $statement->{sql}, $got, $expected);
		$outcome = "failed $expected->{state}" if $outcome eq 'done' && $expected->{state} ne '00000';
		$outcome = 'done' if $statement->{sql} =~ /^ROLLBACK TO/ && $expected->{state} eq '00000';
	}
	return $outcome;
}

sub run_step
{
	my ($step, @ids) = @_;
	my $id = $random->pick(@ids);
	$step->{use_paxos_define} = $random->chance(70);
	push @transcript, "-- $step->{action} on node $id" . ($step->{is_ddl} && $step->{use_paxos_define} ? ', by paxos_define()' : ''),
	  map { "$_->{sql};" . (defined $_->{copy_data} ? "\n$_->{copy_data}\\." : '') } @{ $step->{statements} };

	my $session = synced_session($id);
	my @answers;
	$cluster->wait_for('a majority', sub { @answers = run_on_node($session, $step); $answers[-1]{state} ne '53000' });
	my $outcome = is_refusal($step, $answers[-1]) ? "refused $answers[-1]{state}" : run_on_oracle($step, @answers);
	push @transcript, "-- $outcome" . ($outcome =~ /^refused/ ? " $answers[-1]{value}" : '') if $outcome ne 'done';
	$generator->read_schema if $step->{is_ddl};

	# PL/pgSQL keeps the type of a field of NEW in its plans, so a trigger would fail only in sessions that have run it before.
	if ($step->{action} eq 'alter_type')
	{
		lines($oracle, 'DISCARD PLANS');
		$_->{has_old_plans} = 1 for values %sessions;
	}
	return ($outcome, $session);
}

sub vacuum
{
	my ($id) = @_;
	my $table = $random->pick($generator->tables) // return;
	my $sql = $random->pick('VACUUM', 'VACUUM FREEZE', 'VACUUM ANALYZE', 'VACUUM FULL') . " $table->{name}";
	push @transcript, "-- $sql on node $id";
	my $answer = ask(synced_session($id), $sql);

	# After SET STORAGE PLAIN, PostgreSQL itself may be unable to rewrite a row.
	die "node $id: $sql\n$answer->{state} @{ $answer->{rows} }\n" if $answer->{state} !~ /^(?:00000|54000)$/;
	return;
}

sub run_random_steps
{
	my ($count, @ids) = @_;
	for (1 .. $count)
	{
		my $step = $generator->next_step;
		my ($outcome, $session) = run_step($step, @ids);
		$outcomes{ $step->{action} }{$outcome}++;

		# Comparing at once names the guilty statement, and finds a wrong value before a later step overwrites it.
		compare_results('the rows', $generator->rows_query, $oracle, $session);
		vacuum($random->pick(@ids)) if $random->chance(5);
	}
	return;
}

# Waiting for all connections also matters for the next fault: DDL needs every member to have been connected since a restart.
sub checkpoint
{
	$cluster->wait_until_formed;
	$cluster->wait_until_connected($_) for $cluster->ids;
	my @nodes = map { synced_session($_) } $cluster->ids;
	compare_results('the schemas', $_, $oracle, @nodes) for $generator->schema_queries;
	compare_results('the rows', $generator->rows_query, $oracle, @nodes);
	compare_results('the volatile columns', $generator->rows_query(with_volatile => 1), @nodes);
	die "paxos_verify() reports a difference\n" . $cluster->describe if $cluster->agreeing($random->pick($cluster->ids)) != @nodes;

	# A node that has just come back may still be reported as unreachable for a moment.
	my @troubles;
	eval {
		$cluster->wait_for('all troubles to end',
			sub { !(@troubles = map { lines($_, 'SELECT node_id, trouble FROM paxoskv.nodes WHERE trouble IS NOT NULL') } @nodes) });
	} or die $@, map { "$_\n" } @troubles;
	return;
}

# ---------------------------------------------------------------- faults

sub others { my ($id) = @_; return grep { $_ != $id } $cluster->ids; }

sub take_down
{
	my ($id, $how) = @_;
	delete $sessions{$id};
	$cluster->$how($id);
	return;
}

# The logs of the other nodes are trimmed past all that the node has, so only a snapshot can bring it back.
sub trim_past
{
	my ($id, $slot) = @_;
	$cluster->expect_snapshot($id);
	$cluster->wait_until_equal(others($id));
	for my $other (others($id))
	{
		$cluster->wait_for("node $other to trim its log past slot $slot", sub { $cluster->query($other, 'SELECT paxos_trim()') > $slot + 1 });
	}
	return;
}

# Each takes a node away, calls $work, and brings the node back, which then applies in large batches what the others applied
# one command at a time.
my %faults = (
	paused => sub {
		my ($id, $work) = @_;
		$cluster->pause($id);
		$work->();
		$cluster->resume($id);
	},
	restarted => sub {
		my ($id, $work) = @_;
		take_down($id, 'stop');
		$work->();
		$cluster->start($id);
	},
	killed => sub {
		my ($id, $work) = @_;
		take_down($id, 'kill');
		$work->();
		$cluster->start($id);
	},
	'rebuilt from a snapshot' => sub {
		my ($id, $work) = @_;
		take_down($id, 'stop');
		my $slot = $cluster->status($cluster->wait_for_leader, 'chosen_slot');
		$work->();
		trim_past($id, $slot);
		$cluster->start($id);
	});

sub run_seed
{
	my ($seed, $major) = @_;
	reset_oracle();
	$random = PaxosKV::Random->new("faults $seed");
	$generator = PaxosKV::RandomSQL->new(file => $0 =~ s/pl$/grammar/r, seed => "statements $seed", major => $major, without => \@without,
		query => sub { lines($oracle, $_[0]) });
	$cluster->wait_until_connected($_) for $cluster->ids;
	for my $step ($generator->setup_steps)
	{
		my ($outcome) = run_step($step, $cluster->ids);
		die "a setup step was not done: $outcome\n" if $outcome ne 'done';
	}

	# Every seed ends with a snapshot, when the tables have the longest history.
	my $rounds = int(($steps_per_seed + STEPS_PER_FAULT - 1) / STEPS_PER_FAULT);
	my @deck;
	for my $round (1 .. $rounds)
	{
		@deck = $random->shuffle(sort keys %faults) if !@deck;
		my $fault = $round == $rounds ? 'rebuilt from a snapshot' : shift @deck;
		my $id = $random->pick($cluster->ids);
		run_random_steps(STEPS_PER_FAULT / 2, $cluster->ids);
		push @transcript, "-- node $id goes away, to be $fault";
		$faults{$fault}->($id, sub { $cluster->wait_for_leader; run_random_steps(STEPS_PER_FAULT / 2, others($id)); });
		push @transcript, "-- node $id is back";
		checkpoint();
	}
	return;
}

# Returns whether the seed passed.  The cluster of a seed that passed is removed, or an hour's run would fill the disk.
sub test_seed
{
	my ($seed, $major) = @_;
	my $settings = "PAXOSKV_TEST_SEED=$seed PAXOSKV_TEST_STEPS=$steps_per_seed";
	note $settings;
	@transcript = ();
	$cluster = PaxosKV::Cluster->new(nodes => 3, conf => $conf);
	my $error = eval { run_seed($seed, $major); 1 } ? undef : $@;
	%sessions = ();
	if (!ok(!defined $error, "seed $seed: the cluster behaves like a plain server"))
	{
		diag "$error\nTo repeat it: $settings\nThe last statements (the test's log has all of them):";
		diag $_ for grep { defined } (reverse @transcript)[ reverse 0 .. 19 ];
		note join "\n", 'All statements:', @transcript;
		return 0;
	}
	for my $node (map { $cluster->node($_) } $cluster->ids)
	{
		$node->stop('immediate');
		$node->clean_node;
	}
	return 1;
}

# ---------------------------------------------------------------- the test

# A value that PostgreSQL rejects fails alike on both sides, and would go unnoticed while testing nothing.
sub invalid_values
{
	my %is_left_out = map { ($_ => 1) } @without;
	my @invalid;
	reset_oracle();
	lines($oracle, $_) for @TYPE_SETUP;
	for my $name (grep { !$is_left_out{$_} } sort keys %TYPES)
	{
		my $type = $TYPES{$name};
		my @numbered = $type->{numbered} ? map { $type->{numbered} =~ s/\{n\}/$_/gr } 1, 9999 : ();
		my @values = ((map { PaxosKV::Cluster::quote($_) } @{ $type->{values} }, @numbered), @{ $type->{large} // [] });
		my $derived = $type->{derived} ? $type->{derived}[0] =~ s/\{c\}/c/gr : 'c';
		my $rows = join ', ', map { "(CAST($_ AS $name))" } @values;
		my $answer = ask($oracle, "SELECT count(c), count($derived) FROM (VALUES $rows) AS v (c)");
		push @invalid, "$name: $answer->{value}" if $answer->{state} ne '00000';
	}
	return @invalid;
}

sub count_steps
{
	my ($pattern) = @_;
	return sum0(map { my $counts = $_; @$counts{ grep { /$pattern/ } keys %$counts } } values %outcomes);
}

$oracle = start_oracle();
my ($major) = lines($oracle, q{SELECT current_setting('server_version_num')::int / 10000});
push @without, 'xml' if ask($oracle, q{SELECT '<a/>'::xml})->{state} eq '0A000';    # built without libxml
is(join("\n", invalid_values()), '', 'all generated values are valid');

my $until = time + $seconds;
my ($seed, $passed) = ($first_seed);
do { $passed = test_seed($seed++, $major) } while ($passed && time < $until);

for my $action (sort keys %outcomes)
{
	note "$action: " . join ', ', map { "$outcomes{$action}{$_} $_" } sort keys %{ $outcomes{$action} };
}
if ($passed)
{
	my ($all, $done, $refused) = map { count_steps($_) } qr/^/, qr/^done/, qr/^refused/;
	cmp_ok($refused, '<', $all * 0.15, "the cluster refused few steps ($refused of $all)");
	cmp_ok($done, '>', $all * 0.5, "most steps succeeded ($done of $all)");
}

done_testing();
