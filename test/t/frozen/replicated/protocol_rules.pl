# The rules of replicated tables (W), each in the situation that it is for: a node's settings, what others hold or wait for, a
# call that is repeated while the first one is under way.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Tables qw(pad_table);
use PostgreSQL::Test::Utils;
use Test::More;

# Each node writes and reads texts in its own way.
my $cluster = PaxosKV::Cluster->new(nodes => 3, node_conf => { 2 => <<'SETTINGS', 3 => <<'SETTINGS' });
timezone = 'Asia/Kolkata'
datestyle = 'German'
intervalstyle = 'sql_standard'
bytea_output = 'escape'
extra_float_digits = -3
array_nulls = off
xmloption = document
wal_level = replica
max_wal_senders = 2
SETTINGS
timezone = 'America/St_Johns'
datestyle = 'SQL, DMY'
intervalstyle = 'iso_8601'
SETTINGS

sub define { return $cluster->query($_[1] // 1, 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_[0]) . ')'); }

# On each node the same, when all have applied what there is.
sub everywhere
{
	my ($query, $expected, $what) = @_;
	$cluster->wait_until_equal;
	is($cluster->query($_, $query), $expected, "$what: node $_") for $cluster->ids;
	return;
}

sub all_ok
{
	my ($client, @statements) = @_;
	for my $statement (@statements)
	{
		my $answer = $cluster->ask($client, $statement);
		die "$statement: $answer->{state} " . join("\n", @{ $answer->{rows} }) if $answer->{state} ne '00000';
	}
	return;
}

# Has a node apply what there is, and then nothing until what comes back is called.
sub hold_apply
{
	my ($id) = @_;
	$cluster->wait_until_equal;
	my $pid = $cluster->worker_pid($id, 'apply');
	kill 'STOP', $pid;
	return sub { kill 'CONT', $pid; return; };
}

# Sends a statement that stands still at its condition GATE.  What comes back lets it go on, once its node has applied all.
sub send_to_gate
{
	my ($client, $statement) = @_;
	my $keeper = $cluster->patient_client($client->name);
	all_ok($keeper, 'SELECT pg_advisory_lock(1)');
	$client->send($statement =~ s/GATE/pg_advisory_xact_lock_shared(1) IS NOT NULL/r);
	$cluster->wait_for('the statement to run',
		sub { $cluster->query($client->name, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory'}) > 0 });
	return sub { all_ok($keeper, 'SELECT paxos_sync()', 'SELECT pg_advisory_unlock(1)'); return; };
}

# Until another node has applied what the clients of the held one have sent: it is chosen then.
sub wait_for_slot
{
	my ($id, $slot) = @_;
	return $cluster->wait_for("slot $slot on node $id", sub { $cluster->status($id, 'applied_slot') >= $slot });
}

# ---------------------------------------------------------------- W7: batches without subtransactions

define('CREATE TABLE pairs (id int PRIMARY KEY, n int)');
$cluster->query(1, 'INSERT INTO replicated.pairs VALUES (1, 0), (2, 0)');

# Each writes row 1, and only then meets what node 1 has done first.
my @losers = (
	[ 'a changed row', 'UPDATE replicated.pairs SET n = n + 1 WHERE id = 2', 'UPDATE replicated.pairs SET n = -1 WHERE id = 2', 't' ],
	[ 'a key that is taken', 'INSERT INTO replicated.pairs VALUES (3, 1)', 'INSERT INTO replicated.pairs VALUES (3, -1)', 'f' ]);
for my $round (1 .. @losers)
{
	my ($what, $first, $second, $stays_direct) = @{ $losers[ $round - 1 ] };
	my $is_direct = q{SELECT p.xmin = s.xmin FROM replicated.pairs p, paxoskv.table_state s WHERE p.id = %d AND s.name = 'pairs'};
	my $client = $cluster->patient_client(2);
	$cluster->query(1, "INSERT INTO replicated.pairs VALUES (${round}0, 0)");
	everywhere(sprintf($is_direct, "${round}0"), 't', 'a command takes no subtransaction');
	my @release = map { hold_apply($_) } 2, 3;
	all_ok($client, 'BEGIN', 'UPDATE replicated.pairs SET n = -1 WHERE id = 1', $second);
	$cluster->query(1, $first);
	my $slot = $cluster->status(1, 'applied_slot');
	$client->send('COMMIT');
	wait_for_slot(1, $slot + 1);
	$cluster->query(1, "INSERT INTO replicated.pairs VALUES (${round}1, 0)");
	$_->() for @release;
	is($client->await($cluster->patience)->{state}, '40001', "a command that meets $what has no effect");
	everywhere('SELECT count(*), min(n), sum(n) FROM replicated.pairs', (3 * $round + 1) . "|0|$round", '... those around it have, in one batch or not');
	everywhere(sprintf($is_direct, "${round}1"), $stays_direct, '... and the next one takes a subtransaction only if something was written in vain');
}
unlike(slurp_file($cluster->node($_)->logfile), qr/could not apply slot|apply has stopped/, "node $_ does not complain of it") for $cluster->ids;

# ---------------------------------------------------------------- W12: texts mean the same everywhere

define('CREATE TABLE texts (id int PRIMARY KEY, at timestamptz, day date, span interval, bytes bytea, ratio float8, names text[], n int DEFAULT 0)');
$cluster->query(1, q{INSERT INTO replicated.texts VALUES (1, '2026-03-04 05:06:07+00', '2026-03-04', '-1 day 02:00', '\x00ff5c', 0.1::float8 + 0.2, ARRAY['a', NULL, 'NULL'])});
$cluster->wait_until_equal;
$cluster->query($_, 'UPDATE replicated.texts SET n = n + 1') for $cluster->ids;
everywhere(q{SELECT extract(epoch FROM at), day - date '2026-01-01', extract(epoch FROM span), encode(bytes, 'hex'), ratio = 0.1::float8 + 0.2, names[2] IS NULL, names[3], n FROM replicated.texts},
	'1772600767.000000|62|-79200.000000|00ff5c|t|t|NULL|3', 'whatever a node calls a day');

define('ALTER TABLE texts ALTER bytes TYPE text, ALTER ratio TYPE text');
everywhere('SELECT bytes, ratio FROM replicated.texts', '\x00ff5c|0.30000000000000004', 'values of other types become texts');
define('ALTER TABLE texts ALTER n TYPE int USING n * 10');
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'new values of the old type are counted');

# A CHECK is the origin's, and its time is past when others apply the row.
define('CREATE DOMAIN soon AS timestamptz CHECK (VALUE > clock_timestamp())');
define('CREATE TABLE dates (id int PRIMARY KEY, at soon)');
{
	my $release = hold_apply(2);
	$cluster->query(1, q{INSERT INTO replicated.dates VALUES (1, clock_timestamp() + interval '1 s')});
	$cluster->wait_for('the time to pass', sub { $cluster->query(1, 'SELECT at < clock_timestamp() FROM replicated.dates') eq 't' });
	$release->();
}
everywhere('SELECT count(*) FROM replicated.dates', 1, 'a CHECK of a domain that time has broken');

# ---------------------------------------------------------------- W14: repeated while the first call is under way

define('CREATE TABLE calls (id bigserial PRIMARY KEY, node int)');
{
	my $call = q{SELECT paxos_execute('INSERT INTO calls (node) VALUES (%d) RETURNING id', consistency => 'local', request_id => 'c1')} =~ s/calls/replicated.calls/r;
	$call = $call =~ s/%d/1/r;
	my $release = hold_apply(3);
	my $first = $cluster->query(1, $call);
	my $client = $cluster->patient_client(3);
	my $slot = $cluster->status(1, 'applied_slot');
	$client->send($call);
	wait_for_slot(1, $slot + 1);
	$release->();
	is($client->await($cluster->patience)->{value}, $first, 'a call that is repeated where the first one is not applied yet has its answer');
	everywhere('SELECT count(*) FROM replicated.calls', 1, '... and its effect');
}

# What has met others' rows was not the call: under its id it is run again.
{
	my $release = hold_apply(3);
	$cluster->query(1, 'UPDATE replicated.calls SET node = 10');
	my $client = $cluster->patient_client(3);
	my $slot = $cluster->status(1, 'applied_slot');
	$client->send(q{SELECT paxos_execute('UPDATE replicated.calls SET node = node + 1 RETURNING node', consistency => 'local', request_id => 'c2')});
	wait_for_slot(1, $slot + 1);
	$release->();
	like($client->await($cluster->patience)->{value}, qr/"returned": \[\{"node": 11\}\]/, 'a call with a request id that others were faster than is run again');
	everywhere('SELECT node FROM replicated.calls', 11, '... and its effect');
}

# ---------------------------------------------------------------- COPY by itself

$cluster->query(3, q{COPY replicated.calls (id) FROM PROGRAM 'seq 20 29'});
everywhere('SELECT count(*) FROM replicated.calls WHERE id BETWEEN 20 AND 29', 10, 'COPY outside of a block');
{
	my $release = hold_apply(3);
	$cluster->query(1, 'INSERT INTO replicated.calls VALUES (30, 1)');
	my $client = $cluster->patient_client(3);
	my $slot = $cluster->status(1, 'applied_slot');
	$client->send(q{COPY replicated.calls (id) FROM PROGRAM 'seq 30 39'});
	wait_for_slot(1, $slot + 1);
	$release->();
	is($client->await($cluster->patience)->{state}, '40001', '... where another node was faster');
	everywhere('SELECT count(*) FROM replicated.calls WHERE id BETWEEN 30 AND 39', 1, '... does nothing');
}

# ---------------------------------------------------------------- W13: numbers

{
	my @clients = map { $cluster->patient_client($_) } $cluster->ids;
	all_ok($_, 'BEGIN', 'INSERT INTO replicated.calls (node) VALUES (0)') for @clients;
	is(join(' ', map { $_->ask('COMMIT')->{state} } @clients), '00000 00000 00000', 'blocks of all nodes that take a number at the same time');
	$cluster->query(1, 'INSERT INTO replicated.calls SELECT i, 0 FROM generate_series(100, 200) AS i');
	$cluster->wait_until_equal;
	is($cluster->answer($_, 'INSERT INTO replicated.calls (node) SELECT 0 FROM generate_series(1, 20)')->{state}, '00000', "numbers that another node has written are not given by node $_")
	  for $cluster->ids;
	define('ALTER SEQUENCE calls_id_seq RESTART WITH 5000');
	$cluster->wait_until_equal;
	is(join(' ', map { $cluster->query($_, 'INSERT INTO replicated.calls (node) VALUES (0) RETURNING id') } $cluster->ids), '5009 5010 5011',
		'a sequence that begins elsewhere has a part for each node again');
	is($cluster->try(2, "SELECT paxos_define('ALTER $_')")->{state}, '0A000', "$_ could be possible on some nodes only")
	  for (map { "SEQUENCE calls_id_seq $_" } 'START WITH 2', 'MINVALUE 2', 'MAXVALUE 1000', 'INCREMENT BY 2', 'AS smallint'), 'TABLE calls ALTER id SET MINVALUE 2';
	define('ALTER SEQUENCE calls_id_seq AS bigint CACHE 1');
	$cluster->wait_until_equal;
	$cluster->query(2, q{SELECT setval('replicated.calls_id_seq', 9000)});
	$cluster->query(3, 'INSERT INTO replicated.calls (node) VALUES (0)');
	$cluster->wait_until_equal;
	is(join(' ', map { $cluster->query($_, 'INSERT INTO replicated.calls (node) VALUES (0) RETURNING id % 16') } $cluster->ids), '1 2 3', '... and one that setval() took out of its part');
}

# ---------------------------------------------------------------- W15: nothing of it is committed here

$cluster->query(2, q{ALTER SYSTEM SET synchronous_standby_names = 'nobody'});
$cluster->query(2, 'SELECT pg_reload_conf()');
$cluster->wait_for('the setting', sub { $cluster->query(2, 'SHOW synchronous_standby_names') eq 'nobody' });
{
	my $client = $cluster->patient_client(2);
	my $pid = $client->ask('SELECT pg_backend_pid()')->{value};
	my $waited;
	# one may have tidied a page of the catalogs up, which is WAL of its own
	for my $try (1 .. 5)
	{
		$waited = 0;
		$client->send("UPDATE replicated.calls SET node = $try WHERE id = 150");
		until ($client->await(0.1))
		{
			$waited = 1 if $cluster->query(2, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = $pid AND wait_event = 'SyncRep'") eq 't';
		}
		last if !$waited;
	}
	ok(!$waited, 'a statement waits for no standby, as its rows are the log\'s');
}
$cluster->query(2, 'ALTER SYSTEM RESET synchronous_standby_names');
$cluster->query(2, 'SELECT pg_reload_conf()');

# ---------------------------------------------------------------- W8: others in the way

define('CREATE TABLE seats (seat int PRIMARY KEY, person text)');
$cluster->query(1, q{INSERT INTO replicated.seats SELECT i, 'nobody' FROM generate_series(1, 9) AS i});
$cluster->wait_until_equal;
{
	my ($idle, $next, $third) = map { $cluster->patient_client(2) } 1 .. 3;
	all_ok($idle, 'BEGIN', q{UPDATE replicated.seats SET person = 'idle' WHERE seat = 1});
	all_ok($next, 'BEGIN');
	$next->send(q{UPDATE replicated.seats SET person = 'next' WHERE seat = 1});
	$third->send(q{UPDATE replicated.seats SET person = person || '+' WHERE seat = 1});
	$cluster->wait_for('both to wait for the row',
		sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'UPDATE%'}) == 2 });
	$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 1});
	is($third->await($cluster->patience)->{state}, '00000', 'who waits for the row of an idle transaction is done at last');
	is($next->await($cluster->patience)->{state}, '40001', 'a block that waits for it tries again');
	like($idle->ask('COMMIT')->{state}, qr/^(25P03|lost)$/, '... and the idle session ends');
	everywhere('SELECT person FROM replicated.seats WHERE seat = 1', 'new+', 'what others wrote');
}
{
	my ($busy, $single) = map { $cluster->patient_client(2) } 1 .. 2;
	all_ok($busy, 'BEGIN', q{UPDATE replicated.seats SET person = 'busy' WHERE seat = 2});
	$busy->send('SELECT pg_sleep(600)');
	$cluster->wait_for('it to run', sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) > 0 });
	$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 2});
	is($busy->await($cluster->patience)->{state}, '40001', 'a statement of a transaction in the way ends as 40001');
	all_ok($busy, 'ROLLBACK');
	all_ok($busy, 'BEGIN', q{UPDATE replicated.seats SET person = 'busy' WHERE seat = 2});
	$busy->send(q{SELECT paxos_execute('UPDATE replicated.seats SET person = person WHERE seat = 3'), pg_sleep(600)});
	$cluster->wait_for('it to run', sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) > 0 });
	$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 2});
	is($busy->await($cluster->patience)->{state}, '40003', '... but as 40003 if a write of it has taken effect');
	all_ok($busy, 'ROLLBACK');
	# its first run, which has changed row 3, is still at row 4 when another node changes 3
	my $go_on = send_to_gate($single, q{UPDATE replicated.seats SET person = person || '+' WHERE seat = 3 OR (seat = 4 AND GATE)});
	$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 3});
	$go_on->();
	is($single->await($cluster->patience)->{state}, '00000', 'a statement by itself is run again');
	everywhere('SELECT person FROM replicated.seats WHERE seat IN (3, 4) ORDER BY seat', "new+\nnobody+", 'what it did');
}
{
	my ($parser, $locker) = map { $cluster->patient_client(2) } 1 .. 2;
	all_ok($locker, 'CREATE TABLE locked ()', 'BEGIN', 'LOCK locked');
	all_ok($parser, 'BEGIN', q{UPDATE replicated.seats SET person = 'parser' WHERE seat = 5});
	$parser->send('TABLE locked');
	$cluster->wait_for('the parser to wait', sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'relation'}) > 0 });
	$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 5});
	is($parser->await($cluster->patience)->{state}, '40001', 'a statement that has not reached the executor ends as 40001 too');
	all_ok($parser, 'ROLLBACK');
	all_ok($locker, 'DROP TABLE locked', 'COMMIT');
}
{
	my $idle = $cluster->patient_client(2);
	all_ok($idle, 'BEGIN', q{UPDATE replicated.seats SET person = 'idle' WHERE seat = 1});
	define('ALTER TABLE seats ADD COLUMN row int');
	is($cluster->query(2, q{SELECT paxos_put('a', 'b') > 0}), 't', 'an idle transaction that has changed the table keeps no definition waiting');
	like($idle->ask('COMMIT')->{state}, qr/^(25P03|lost)$/, '... and its session ends');
	$idle = $cluster->patient_client(2);
	all_ok($idle, 'BEGIN', 'INSERT INTO replicated.calls (node) VALUES (2)');
	define('ALTER SEQUENCE calls_id_seq NO CYCLE');
	is($cluster->answer(2, q{SELECT paxos_put('a', 'b')})->{state}, '00000', '... nor does one that has taken a number keep its sequence');
}

# Each holds a row, and does not look as if it could be asked to go.
my %stubborn = (
	'behind an error that a savepoint has caught' => [ sub { $_[0]->ask($_) for 'SAVEPOINT a', 'SELECT 1 / 0', 'ROLLBACK TO a'; return; } ],
	'whose client takes no more of its answer' => [ sub {
			my ($client) = @_;
			my $backend = $client->ask('SELECT pg_backend_pid()')->{value};
			# The gate ensures that psql is stopped after it has sent the query, and before it can read the result.
			my $go_on = send_to_gate($client, q{SELECT repeat('x', 1000000) FROM generate_series(1, 100) WHERE GATE});
			kill 'STOP', $client->{pid};
			$go_on->();
			$cluster->wait_for('the backend to block on its client',
				sub { $cluster->query(2, "SELECT wait_event FROM pg_stat_activity WHERE pid = $backend") eq 'ClientWrite' });
			return;
		}, sub { kill 'CONT', $_[0]{pid}; return; } ]);
for my $how (sort keys %stubborn)
{
	my ($begin, $end) = @{ $stubborn{$how} };
	my $holder = $cluster->patient_client(2);
	all_ok($holder, 'BEGIN', 'SAVEPOINT b', q{UPDATE replicated.seats SET person = 'mine' WHERE seat = 6});
	$begin->($holder);
	$cluster->query(1, q{UPDATE replicated.seats SET person = 'new' WHERE seat = 6});
	is($cluster->answer(2, q{SELECT paxos_put('a', 'b')})->{state}, '00000', "a transaction $how stops nobody");
	$end->($holder) if $end;
}

# ---------------------------------------------------------------- W16: turns

{
	my $update = q{UPDATE replicated.seats SET person = person || '.' WHERE seat = 7};
	my @clients = map { $cluster->patient_client(2) } 1 .. 3;
	my $count_waiting = sub { $cluster->query(2, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory'}) };
	my $race = sub {
		my ($n, $enough) = @_;
		my $release = hold_apply(2);
		my $slot = $cluster->status(1, 'applied_slot');
		$_->send($update) for @clients;
		$cluster->wait_for('the commands to be chosen', sub { $enough->() || $cluster->status(1, 'applied_slot') >= $slot + $n });
		my $waiting = $count_waiting->();
		$release->();
		is(join(' ', map { $_->await($cluster->patience)->{state} } @clients), '00000 00000 00000', 'three sessions that want one row');
		return $waiting;
	};
	$cluster->query(1, q{UPDATE replicated.seats SET person = '' WHERE seat = 7});
	$cluster->wait_until_equal;
	is($race->(3, sub { 0 }), 0, '... race for it');
	is($race->(3, sub { $count_waiting->() == 1 }), 1, '... and who has lost once takes his turn');
	everywhere('SELECT person FROM replicated.seats WHERE seat = 7', '......', '... and none of it is lost');
}

# ---------------------------------------------------------------- isolation of paxos_execute()

{
	my $client = $cluster->patient_client(2);
	$cluster->query(1, 'UPDATE replicated.seats SET row = 1 WHERE seat = 5');
	$cluster->wait_until_equal;
	my $go_on = send_to_gate($client,
		q{SELECT paxos_execute('UPDATE replicated.seats SET row = (SELECT row FROM replicated.seats WHERE seat = 5) + 1 WHERE seat = 5 AND GATE')});
	$cluster->query(1, 'UPDATE replicated.seats SET row = row + 1 WHERE seat = 5');
	$go_on->();
	is($client->await($cluster->patience)->{state}, '00000', 'paxos_execute() with another node faster');
	everywhere('SELECT row FROM replicated.seats WHERE seat = 5', 3, '... loses nothing: it has one snapshot');
}

# ---------------------------------------------------------------- definitions that meet rows

# Tries the definition on node 1 while that has not applied the row that another node inserts; the log has the row first.
sub define_behind_row
{
	my ($definition, $row) = @_;
	my ($holder, $definer) = map { $cluster->patient_client(1) } 1 .. 2;
	all_ok($holder, 'BEGIN', q{INSERT INTO replicated.names VALUES (0, 'not to stay')});
	$definer->send('SELECT paxos_define(' . PaxosKV::Cluster::quote($definition) . ')');
	$cluster->wait_for('the definition to wait for the table',
		sub { $cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%paxos_define%'}) == 1 });
	my $release = hold_apply(1);
	$cluster->query(2, "INSERT INTO replicated.names VALUES $row");
	my $slot = $cluster->status(2, 'chosen_slot');
	all_ok($holder, 'ROLLBACK');
	$cluster->wait_for('the definition to be chosen', sub { $cluster->status(2, 'chosen_slot') > $slot });
	$release->();
	return $definer->await($cluster->patience);
}

define('CREATE TABLE names (id int PRIMARY KEY, name text)');
$cluster->query(1, q{INSERT INTO replicated.names VALUES (1, 'ann')});
is(define_behind_row('CREATE UNIQUE INDEX ON names (name)', q{(2, 'ann')})->{state}, '40001', 'a unique index over names that are not');
pad_table($cluster, 'names');
$cluster->wait_until_equal;
is(define_behind_row('ALTER TABLE names ALTER name TYPE int USING length(name) / (length(name) - 4)', q{(3, 'four')})->{state}, '40001',
	'a new type for what cannot have it');
is(define_behind_row('CREATE INDEX ON names (name)', q{(4, (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 1000) AS i))})->{state}, '40001',
	'an index over a value that is too long for one');
everywhere(q{SELECT count(*) FROM replicated.names}, 4, 'rows go on');
everywhere(q{SELECT count(*) FROM pg_index WHERE indrelid = 'replicated.names'::regclass}, 1, 'none of it is there');

is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'paxos_verify() finds the same rows on all nodes');
done_testing();
