# Clients append to lists through the relay, and read them on every node, while nodes are killed, paused, cut off, shut down,
# resynced, added and removed.  Afterwards the history is checked against the final lists: no acknowledged append is lost, none is
# repeated or partial, none that failed is there, nobody has seen anything but a prefix, and no read is stale.
#
# The writers keep their sessions for as long as they can, so this also checks what a relay resends and acknowledges (M41 to M43).
#
# PAXOSKV_TEST_SECONDS repeats the faults for that long, and PAXOSKV_TEST_SEED repeats their order.  PAXOSKV_TEST_REST saves CPU
# time: it slows the clients down, and leaves them almost idle for that many seconds after each fault.

use strict;
use warnings;

use List::Util qw(all max);
use PaxosKV::Primary;
use PaxosKV::Random;
use PaxosKV::Wire qw(query startup statement sync);
use Test::More;
use Time::HiRes qw(time);

use constant { WRITERS => 6, READERS => 2, LISTS => 6, APPENDS_PER_GROUP => 150 };

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
note "seed $seed";
my $random = PaxosKV::Random->new($seed);
my $choices = PaxosKV::Random->new("$seed clients");
my $until = time + ($ENV{PAXOSKV_TEST_SECONDS} // 0);
my $rest = $ENV{PAXOSKV_TEST_REST} // 0;

my $cluster = PaxosKV::Primary->new(links => 1, conf => <<'SETTINGS');
paxoskv.relay_roles = 'app'
paxoskv.commit_timeout = '5s'
paxoskv.verify_interval = 3
log_statement = none
max_wal_size = '48MB'
min_wal_size = '32MB'
SETTINGS
$cluster->query($cluster->primary, 'CREATE ROLE reader LOGIN IN ROLE app; GRANT paxoskv_writer TO app');
$cluster->as_app(<<'SQL');
CREATE TABLE lists (name int PRIMARY KEY, items int[] NOT NULL DEFAULT '{}');
CREATE TABLE journal (number bigserial, item int);
CREATE FUNCTION append(first int, second int, item int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	seen int[];
BEGIN
	INSERT INTO lists VALUES (first), (second) ON CONFLICT DO NOTHING;
	SELECT items INTO seen FROM lists WHERE name = first FOR UPDATE;
	UPDATE lists SET items = seen || item WHERE name = first;
	UPDATE lists SET items = items || item WHERE name = second;
	RETURN format('%s %s', current_setting('paxoskv.node_id'), seen || item);
END $$;
SQL
$cluster->query($_, "SELECT paxos_sync(); ALTER SYSTEM SET paxoskv.primary_timeout = '2s'; SELECT pg_reload_conf()") for $cluster->ids;

# ---------------------------------------------------------------- clients

my @clients = map { { writes => $_ <= WRITERS } } 1 .. WRITERS + READERS;
my (@history, %problems, %counts, %reasons, $last_acknowledged, $is_resting);
my $last_item = 0;
my $current_fault = 'start';

sub count { $counts{ $_[0] }{$_}++ for $current_fault, 'total'; return; }
sub extended { return join('', map { statement($_) } @_) . sync(); }

# Each shape makes a transaction's requests from the arguments of append() and an INSERT.  Before them come the expected command tags.
my $both = 'SELECT 1,INSERT 0 1';
my %shapes = (
	simple => sub { ('SELECT 1', query("WITH entry AS ($_[1]) SELECT append($_[0])")) },
	returning => sub { ('INSERT 0 1', query("$_[1] RETURNING append($_[0])")) },
	prepared => sub { ($both, query("EXECUTE append($_[0]); $_[1]")) },
	extended => sub { ($both, extended("SELECT append($_[0])", $_[1])) },
	block => sub { ("BEGIN,$both,COMMIT", map { query($_) } 'BEGIN', "SELECT append($_[0])", $_[1], 'COMMIT') },
	extended_block => sub { ("BEGIN,$both,COMMIT", extended('BEGIN', "SELECT append($_[0])"), extended($_[1]), extended('COMMIT')) });

# New lists take over now and then, which keeps the answers short.
sub pick_lists
{
	my $group = LISTS * int($last_item / APPENDS_PER_GROUP);
	return [ sort { $a <=> $b } map { $group + $_ } $choices->sample(2, 0 .. LISTS - 1) ];
}

sub finish_operation
{
	my ($client, $operation) = @_;
	my ($tags, $values) = delete @$operation{qw(tags values)};
	$operation->{received} = time;
	$operation->{state} //= '00000';
	if ($operation->{state} ne '00000')
	{
		count('errors 40001') if $operation->{state} eq '40001';
		$client->{not_before} = time + 0.2;
		return;
	}
	push @{ $problems{'every reply is complete, and comes once'} }, "@$tags: @$values"
	  if join(',', @$tags) ne $operation->{expected_tags} || @$values != 1;
	return if !$operation->{names};
	($operation->{served_by}, @{ $operation->{seen} }) = $values->[0] =~ /\d+/g;
	return if !$operation->{item};
	count('moves') if $operation->{served_by} != ($client->{served_by} // $operation->{served_by});
	$client->{served_by} = $operation->{served_by};
	$last_acknowledged = $client->{last_acknowledged} = $operation->{sent};
	return;
}

# The first error is the outcome.  The client still sends the rest, including COMMIT, which must then have no effect.
sub send_request
{
	my ($client) = @_;
	my ($operation, $request) = @{ shift @{ $client->{requests} } };
	$operation->{sent} //= time;
	$client->{session}->post($request, sub {
		my ($answer) = @_;
		push @{ $operation->{$_} }, @{ $answer->{$_} } for qw(tags values);
		$operation->{state} //= $answer->{state} if $answer->{state} ne '00000';
		$client->{not_before} = time + ($is_resting ? 2 : $rest ? 0.05 : 0.005);
		finish_operation($client, $operation) if --$operation->{unanswered} == 0;
	});
	return;
}

sub plan_operation
{
	my ($client, $fields, $tags, @requests) = @_;
	my $operation =
	  { %$fields, node_id => $client->{node_id}, fault => $current_fault, expected_tags => $tags, unanswered => scalar @requests };
	push @{ $client->{requests} }, map { [ $operation, $_ ] } @requests;
	push @history, $operation;
	return $operation;
}

sub plan_append
{
	my ($client, $shape, $names) = @_;
	my $item = ++$last_item;
	return plan_operation($client, { item => $item, names => $names, shape => $shape },
		$shapes{$shape}->(join(', ', @$names, $item), "INSERT INTO journal (item) VALUES ($item)"));
}

# The write takes effect at once, and the sleep gives the primary time to fail before it replies.
sub plan_increment
{
	my ($client, $seconds) = @_;
	my $key = 'counter' . @history;
	return plan_operation($client, { key => $key, shape => 'increment' },
		'SELECT 1', $choices->pick(\&query, \&extended)->("SELECT paxos_increment('$key'), pg_sleep($seconds)"));
}

sub plan_random_operation
{
	my ($client) = @_;
	my $names = pick_lists();
	return plan_operation($client, { names => $names }, 'SELECT 1',
		query("SELECT concat('$client->{node_id} ', (SELECT items FROM lists WHERE name = $names->[0]))"))
	  if !$client->{writes};
	return $choices->chance(2) ? plan_increment($client, 0.1) : plan_append($client, $choices->pick(sort keys %shapes), $names);
}

sub open_session
{
	my ($client, $id) = @_;
	%$client = (%$client{qw(writes is_scripted)}, node_id => $id, requests => [], not_before => time + 0.2);
	$client->{session} = PaxosKV::Wire->dial($cluster->node($id)) or return;
	$client->{session}->post(startup(user => $client->{writes} ? 'app' : 'reader'), sub { });
	$client->{session}->post(query($client->{writes} ? 'PREPARE append AS SELECT append($1, $2, $3)' : 'SELECT 1'),
		sub { $client->{is_ready} = $_[0]{state} eq '00000' });
	return;
}

sub close_session
{
	my ($client) = @_;
	my $reason = delete($client->{session})->end;
	return if !$reason || !$client->{writes} || !$client->{is_ready};
	count('ended sessions');
	$reasons{$reason}++;
	return;
}

sub is_busy { my ($client) = @_; return $client->{session} && $client->{session}->is_busy; }

sub drive
{
	my ($client) = @_;
	return if is_busy($client);
	close_session($client) if $client->{session} && ($client->{session}->end || !$client->{is_ready});
	return if $client->{is_scripted} || time < ($client->{not_before} // 0);
	return open_session($client, $choices->pick($cluster->ids)) if !$client->{session};
	return send_request($client) if @{ $client->{requests} };
	my $is_pipeline = $client->{writes} && $choices->chance(15);
	plan_random_operation($client) for 1 .. ($is_pipeline ? 3 : 1);
	send_request($client) for 1 .. ($is_pipeline ? @{ $client->{requests} } : 1);
	return;
}

sub run_until
{
	my ($what, $condition) = @_;
	my $deadline = time + $cluster->patience + $rest;
	until ($condition->())
	{
		die "waited in vain for $what\n" . $cluster->describe if time > $deadline;
		drive($_) for @clients;
		PaxosKV::Wire::poll($rest ? 0.05 : 0.01, map { $_->{session} // () } @clients);
	}
	return;
}

sub run_for
{
	my $end = time + $_[0];
	return run_until('time to pass', sub { time > $end });
}

sub run_until_writes_resume
{
	my $since = time + 0.3;
	return run_until('an acknowledged write', sub { ($last_acknowledged // 0) > $since });
}

# A session that hangs makes this fail.
sub run_until_all_have_written
{
	my $since = time;
	return run_until('a write of every client', sub { all { !$_->{writes} || ($_->{last_acknowledged} // 0) > $since } @clients });
}

# Runs a statement that may fail, beside the clients.
sub run_beside
{
	my ($id, $sql) = @_;
	my $admin = $cluster->patient_client($id);
	$admin->send($sql);
	run_until($sql, sub { $admin->await(0) });
	return;
}

# ---------------------------------------------------------------- faults

sub others { my ($id) = @_; return grep { $_ != $id } $cluster->ids; }

sub scripted_client
{
	my ($id) = @_;
	push @clients, my $client = { writes => 1, is_scripted => 1 };
	run_until('a login', sub { open_session($client, $id) if !$client->{session}; $client->{is_ready} });
	return $client;
}

sub step { send_request($_) for grep { $_->{session} && !$_->{session}->end && @{ $_->{requests} } } @_; return; }
sub await_replies { my @awaited = @_; return run_until('replies', sub { all { !is_busy($_) } @awaited }); }

# Random timing rarely hits the hard cases.  Here the primary dies with an open transaction, an unanswered key write, and a commit of each
# shape that the other nodes only receive afterwards.
sub kill_with_commits_in_flight
{
	my $primary = $cluster->primary;
	my @workers = map { $cluster->worker_pid($_, 'consensus') } others($primary);
	my @shapes = ('block', sort keys %shapes);
	my ($incrementer, @appenders) = map { scripted_client($choices->pick(others($primary))) } 0 .. @shapes;
	my ($late, @committers) = @appenders;
	my @appends = map { plan_append($_, shift @shapes, [ map { 1e9 + 2 * $last_item + $_ } 0, 1 ]) } @appenders;
	step($_) for map { ($_) x $#{ $_->{requests} } } @appenders;
	await_replies(@appenders);
	my $key = plan_increment($incrementer, 3)->{key};
	step($incrementer);
	run_until('the key write', sub { !is_busy($incrementer) || $cluster->get($primary, $key) });

	kill 'STOP', @workers;
	step(@committers);
	run_for(0.4);
	$cluster->kill($primary);
	run_for(0.1);
	kill 'CONT', @workers;
	step($late);
	await_replies($incrementer, @appenders);
	count('recovered commits') for grep { ($_->{served_by} // 0) == $primary } @appends;
	close_session($_) for grep { $_->{session} } $incrementer, @appenders;
	@clients = grep { !$_->{is_scripted} } @clients;
	$cluster->start($primary);
	return;
}

# The second primary fails while the sessions are moving to it.
sub kill_two_primaries
{
	my $first = $cluster->primary;
	$cluster->kill($first);
	my $second = $cluster->primary(not => $first);
	run_for($choices->between(0, 300) / 1000);
	$cluster->kill($second);
	$cluster->start($first);
	run_until_writes_resume();
	$cluster->start($second);
	return;
}

my $last_id = 3;
my %faults = (
	in_flight => \&kill_with_commits_in_flight,
	two_kills => \&kill_two_primaries,
	kill => sub { $cluster->kill($_[0]); run_until_writes_resume(); $cluster->start($_[0]) },
	restart => sub { $cluster->kill($_[0]); $cluster->start($_[0]) },
	shutdown => sub { $cluster->stop($_[0]); run_until_writes_resume(); $cluster->start($_[0]) },
	pause => sub {
		$cluster->pause($_[0]);
		# Clients of the paused node would wait for it, so there may be none left to write.
		run_for($random->between(2, 5));
		$cluster->resume($_[0]);
	},
	partition => sub {
		my ($id) = @_;
		$cluster->cut(map { [ $id, $_ ] } others($id));
		run_until_writes_resume();
		$cluster->cut;
	},
	transfer => sub { run_beside($_[0], 'SELECT paxos_transfer_primary(' . $random->pick(others($cluster->primary)) . ')') },
	resync => sub { $cluster->expect_snapshot($_[0]); run_beside($_[0], 'SELECT paxos_resync()') },
	migration => sub { run_beside($cluster->primary, "ALTER TABLE journal ADD COLUMN c$last_item float8 DEFAULT random()") },
	replacement => sub {
		my ($old, $new) = ($_[0], ++$last_id);
		my ($other) = others($old);
		$cluster->{links_file}{$new} = PostgreSQL::Test::Utils::tempdir() . "/link_faults_$new";
		my $address = $cluster->new_server($new, "paxoskv.primary_timeout = '2s'\n");
		for my $change ("paxos_add_node($new, '$address')", "paxos_remove_node($old)") { run_beside($other, "SELECT $change") }
		$cluster->wait_for("node $old to leave",
			sub { $cluster->query($other, "SELECT count(*) FROM paxoskv.nodes WHERE node_id = $old") == 0 });
		$cluster->discard($old);
	});

my @counted = ('moves', 'recovered commits', 'errors 40001', 'ended sessions');
sub summary { my ($fault) = @_; return join ', ', map { ($counts{$_}{$fault} // 0) . " $_" } @counted; }

sub inject
{
	($current_fault) = @_;
	my $victim = $random->chance(75) ? $cluster->primary : $random->pick($cluster->ids);
	note "$current_fault of node $victim, after ", summary('total');
	run_for($choices->between(100, 300) / 1000);
	$faults{$current_fault}->($victim);
	run_until_all_have_written();
	$is_resting = 1;
	run_for($rest);
	$is_resting = 0;
	delete $_->{not_before} for @clients;
	return;
}

run_until_all_have_written();
my @round = $random->shuffle(sort keys %faults);
inject($_) for splice @round;
while (time < $until)
{
	@round = $random->shuffle(sort keys %faults) if !@round;
	inject(shift @round);
}
# On a busy machine, a fault can miss its moment.
for (1 .. 5)
{
	inject('in_flight') if grep { !$counts{$_}{in_flight} } 'moves', 'recovered commits', 'errors 40001';
	inject('transfer') if !$counts{moves}{transfer};
}
delete $_->{session} for @clients;

# ---------------------------------------------------------------- the verdict

$cluster->query($_, 'ALTER SYSTEM RESET paxoskv.primary_timeout; SELECT pg_reload_conf()') for $cluster->ids;
$cluster->wait_for('the clients to leave',
	sub { $cluster->query($cluster->primary, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == 0 });
$cluster->is_same_everywhere('at the end');

my (%final, %position, %journal);
for (split /\n/, $cluster->as_app('SELECT name, items FROM lists'))
{
	my ($name, @items) = /\d+/g;
	$final{$name} = \@items;
	$position{$name}{ $items[$_] } = $_ + 1 for 0 .. $#items;
	push @{ $problems{'no write is repeated'} }, "list $name" if keys %{ $position{$name} } != @items;
}
$journal{$_}++ for split /\n/, $cluster->as_app('SELECT item FROM journal');

my %counters = split /[|\n]/, $cluster->query($cluster->primary, "SELECT key, value FROM paxoskv.kv WHERE key LIKE 'counter%'");

sub describe { my ($write) = @_; return join ' ', grep { defined } @$write{qw(shape item key state fault sent)}; }
sub has_failed { my ($write) = @_; return ($write->{state} // 'lost') !~ /^(00000|40003|lost|57P01|08...)$/; }

for my $write (grep { $_->{shape} } @history)
{
	my $times = ($write->{key} ? $counters{ $write->{key} } : $journal{ $write->{item} }) // 0;
	my $state = $write->{state} // 'lost';
	push @{ $problems{'no write is repeated'} }, describe($write) if $times > 1;
	push @{ $problems{'no acknowledged write is lost'} }, describe($write) if $state eq '00000' && !$times;
	push @{ $problems{'no write that failed is there'} }, describe($write) if has_failed($write) && $times;
	push @{ $problems{'no error is unexpected'} }, describe($write) if has_failed($write) && $state !~ /^(40001|40P01|53000)$/;
}

my %acknowledged;    # for each list, [ time of the answer, position ]
for my $append (grep { $_->{item} } @history)
{
	my ($item, $state) = ($append->{item}, $append->{state} // 'lost');
	my $copies = join '', (map { $position{$_}{$item} ? 1 : 0 } @{ $append->{names} }), $journal{$item} ? 1 : 0;
	push @{ $problems{'no transaction is partial'} }, describe($append) if $copies ne '111' && $copies ne '000';
	next if $state ne '00000';
	push @{ $acknowledged{$_} }, [ $append->{received}, $position{$_}{$item} // 0 ] for @{ $append->{names} };
}
for my $operation (grep { $_->{seen} } @history)
{
	my ($name, $seen) = ($operation->{names}[0], $operation->{seen});
	my $known = max(0, map { $_->[1] } grep { $_->[0] < $operation->{sent} } @{ $acknowledged{$name} // [] });
	push @{ $problems{'everybody has seen a prefix'} }, "@$seen" if grep { ($final{$name}[$_] // 0) != $seen->[$_] } 0 .. $#$seen;
	push @{ $problems{'no read is stale'} },
	  "node $operation->{node_id} had ${\ scalar @$seen} of $known items of list $name at $operation->{sent}"
	  if @$seen < $known + ($operation->{item} ? 1 : 0);
}

my $writes = grep { $_->{seen} && $_->{item} } @history;
my $reads = grep { $_->{seen} && !$_->{item} } @history;
note "$writes acknowledged appends and $reads reads, of ${\ scalar @history} operations";
cmp_ok($writes, '>', 20, 'appends were acknowledged');
cmp_ok($reads, '>', 20, 'reads were answered');
note "$_: ", summary($_) for sort(keys %faults), 'total';
note "$reasons{$_} sessions ended with: $_" for sort keys %reasons;
is(join("\n", @{ $problems{$_} // [] }), '', $_)
  for 'no acknowledged write is lost', 'no write is repeated', 'no transaction is partial', 'no write that failed is there',
  'everybody has seen a prefix', 'no read is stale', 'every reply is complete, and comes once', 'no error is unexpected';
ok($counts{moves}{transfer}, 'sessions have survived a switchover');
ok($counts{moves}{in_flight}, 'sessions have survived a crash');
ok($counts{'recovered commits'}{in_flight}, 'commits of a crashed primary were acknowledged');
ok($counts{'errors 40001'}{in_flight}, 'its open transactions have failed with 40001');
is($cluster->as_app('SELECT count(*) - count(DISTINCT number) FROM journal'), 0, 'no sequence number is repeated');
is(join('', map { PostgreSQL::Test::Utils::slurp_file($cluster->node($_)->logfile) =~ /(could not replay.*|tables differ.*)/g } $cluster->ids),
	'', 'no node has needed a repair');

done_testing();
