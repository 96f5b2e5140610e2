# Definitions of replicated tables (W10, W18) amid writes on all nodes: what was made under an earlier one has no effect, readers
# hold one up and nothing else, nodes die meanwhile, and one that was down comes back by the log.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);

sub define { return $cluster->query($_[1] // 1, 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_[0]) . ')'); }

# On each node the same, when all have applied what there is.
sub everywhere
{
	my ($query, $expected, $what) = @_;
	$cluster->wait_until_equal;
	is($cluster->query($_, $query), $expected, "$what: node $_") for $cluster->ids;
	return;
}

# ---------------------------------------------------------------- made under an earlier definition

# Node 3 applies nothing while node 1 defines: what it sends then is of before, and behind it in the log.
sub send_outdated
{
	my ($definition, @statements) = @_;
	my $pid = $cluster->worker_pid(3, 'apply');
	my @clients = map { $cluster->patient_client(3) } @statements;
	$_->ask('SELECT 1') for @clients;
	kill 'STOP', $pid;
	define($definition);
	my $slot = $cluster->status(1, 'applied_slot');
	$clients[$_]->send($statements[$_]) for 0 .. $#statements;
	$cluster->wait_for('the commands to be chosen', sub { $cluster->status(1, 'chosen_slot') >= $slot + @statements });
	kill 'CONT', $pid;
	return map { $_->await($cluster->patience)->{state} } @clients;
}

define('CREATE TABLE plants (id int PRIMARY KEY, name text, height int)');
$cluster->wait_until_equal;
$cluster->query(2, q{INSERT INTO replicated.plants VALUES (1, 'fig', 3)});
$cluster->wait_until_equal;
my $begun = time;
my @states = send_outdated('ALTER TABLE plants DROP COLUMN name', q{INSERT INTO replicated.plants VALUES (2, 'pear', 5)},
	q{SELECT paxos_execute('INSERT INTO replicated.plants (id, height) VALUES (3, 7)', consistency => 'local')});
is($states[0], '40001', 'a statement that was prepared before a definition has no effect');
is($states[1], '00000', '... and paxos_execute() runs it again');
# both have locked the table that the definition needs
cmp_ok(time - $begun, '<', 55, '... without waiting for paxoskv.commit_timeout');
everywhere('SELECT id, height FROM replicated.plants ORDER BY id', "1|3\n3|7", 'rows of before and after');

# ---------------------------------------------------------------- a long reader

my $reader = $cluster->patient_client(2);
$reader->ask($_) for 'BEGIN', 'SELECT count(*) FROM replicated.plants';
define('ALTER TABLE plants ADD COLUMN color text');
my $writer = $cluster->patient_client(2);
$writer->send(q{SELECT paxos_execute($$INSERT INTO replicated.plants VALUES (4, 9, 'green')$$)});
$cluster->query(1, q{INSERT INTO replicated.plants VALUES (5, 9, 'red')});
is($cluster->query(3, 'SELECT paxos_sync(); SELECT count(*) FROM replicated.plants') =~ s/.*?\n//r, 3, 'a reader of one node holds up a definition there, and nowhere else');
my %waits;
$cluster->wait_for('apply to give its wait up, and to try again', sub {
		$waits{$_} = 1 for split /\n/, $cluster->query(2, q{SELECT waitstart FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND waitstart IS NOT NULL});
		return keys %waits > 1;
	});
is($reader->ask('SELECT count(*) FROM replicated.plants')->{value}, 2, '... and goes on reading');
is($reader->ask('COMMIT')->{state}, '00000', '... until it has done');
is($writer->await($cluster->patience)->{state}, '00000', '... then who waited behind it writes');
everywhere('SELECT count(*), count(color) FROM replicated.plants', '4|2', 'rows');

# ---------------------------------------------------------------- rows that come just before

# It waits for one table, and meanwhile the other one gets a row.
define("CREATE TABLE $_ (id int PRIMARY KEY)") for 'cans', 'pots';
$cluster->wait_until_equal;
$reader = $cluster->patient_client(1);
$reader->ask($_) for 'BEGIN', 'SELECT count(*) FROM replicated.cans';
my $definer = $cluster->patient_client(1);
$definer->send(q{SELECT paxos_define('DROP TABLE cans, pots')});
$cluster->wait_for('the definition to wait', sub { $cluster->query(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%DROP TABLE cans%'}) == 1 });
$cluster->query(2, 'INSERT INTO replicated.pots VALUES (1)');
$cluster->wait_for('the row', sub { $cluster->query(1, 'SELECT count(*) FROM replicated.pots') == 1 });
$reader->ask('COMMIT');
is($definer->await($cluster->patience)->{state}, '00000', 'a definition of a table that was changed just before');

# ---------------------------------------------------------------- as programs send them

{
	my $pid = $cluster->worker_pid(3, 'apply');
	my $client = $cluster->patient_client(3);
	$client->ask($_) for 'SET paxoskv.replicate_definitions = on', 'SET search_path = replicated';
	kill 'STOP', $pid;
	$cluster->query(1, 'SET paxoskv.replicate_definitions = on; CREATE TABLE replicated.trees (id int PRIMARY KEY)');
	$client->send('ALTER TABLE trees ADD name text');
	ok(!$client->await(0.5), 'a definition that needs another node\'s waits for it');
	kill 'CONT', $pid;
	is($client->await($cluster->patience)->{state}, '00000', '... and is done');
	everywhere(q{SELECT count(*) FROM pg_attribute WHERE attrelid = 'replicated.trees'::regclass AND attname = 'name'}, 1, '... on all nodes');
	is($client->ask('DROP TABLE trees')->{state}, '00000', 'DROP TABLE');
	everywhere(q{SELECT to_regclass('replicated.trees') IS NULL}, 't', '... on all nodes');
}

# ---------------------------------------------------------------- a request id whose first call nobody answered

my $leader = $cluster->wait_for_leader;
my ($other) = grep { $_ != $leader } $cluster->ids;
my $call = q{SELECT paxos_execute('INSERT INTO replicated.plants VALUES (6, 1) RETURNING clock_timestamp()', request_id => 'fig')};
my $lost = $cluster->client($leader);
kill 'STOP', $cluster->worker_pid($leader, 'apply');    # or the answer could be faster than the kill
$lost->send($call);
$cluster->kill($leader);
is($lost->await($cluster->patience)->{state}, 'lost', 'a call is lost with the leader');
my $answer = $cluster->query($other, $call);
is($cluster->query($other, $call), $answer, 'repeated on another node it has one answer');
$cluster->start($leader);
$cluster->wait_until_formed;
is($cluster->query($leader, $call), $answer, '... on the old leader, too');
everywhere('SELECT count(*) FROM replicated.plants WHERE id = 6', 1, '... and one effect');

# ---------------------------------------------------------------- definitions amid writes, while nodes die

define('CREATE TABLE counters (id int PRIMARY KEY, n int NOT NULL)');
$cluster->query(1, 'INSERT INTO replicated.counters SELECT i, 0 FROM generate_series(1, 6) AS i');
$cluster->wait_until_equal;

# Who was refused tries again; what is not known counts as that.
my (%told, %unknown);
my @writers = map { { id => $_, row => $_ } } $cluster->ids;

sub write_on
{
	my ($client) = @_;
	$client->{psql} //= $cluster->patient_client($client->{id});
	$client->{psql}->send("UPDATE replicated.counters SET n = n + 1 WHERE id = $client->{row}") if !$client->{psql}->is_waiting;
	my $answer = $client->{psql}->await(0.02) // return;
	my $state = $answer->{state};
	$told{ $client->{row} }++ if $state eq '00000';
	$unknown{ $client->{row} }++ if $state =~ /^(40003|57P0[12]|lost)$/;
	die "$state: @{ $answer->{rows} }\n" if $state !~ /^(00000|40001|53000|55000|40003|57P0[123]|lost)$/;
	$client->{psql} = undef if $state =~ /^(57P0.|lost)$/;
	return;
}

# A definition, sent again until it is known to have taken effect, while all write.
sub define_amid
{
	my ($id, $sql, $request_id) = @_;
	$cluster->wait_for("the definition: $sql", sub {
			my $client = $cluster->patient_client($id);
			$client->send('SELECT paxos_define(' . PaxosKV::Cluster::quote($sql) . ", '$request_id')");
			my $answer;
			while (!$answer)
			{
				write_on($_) for grep { $cluster->is_up($_->{id}) } @writers;
				$answer = $client->await(0);
			}
			die "$sql: $answer->{state} @{ $answer->{rows} }\n" if $answer->{state} !~ /^(00000|40001|40003|53000|55000)$/;
			return $answer->{state} eq '00000';
		}, 2 * $cluster->patience);
	return;
}

# Amid definitions each update of a writer may be refused.
$cluster->wait_for('an update of each row', sub { write_on($_) for @writers; return keys %told == @writers; });
my $down = 3;
for my $round (1 .. 3)
{
	$cluster->kill($down) if $round == 2;
	define_amid(1, "ALTER TABLE counters ADD COLUMN c$round int DEFAULT $round", "add $round");
	define_amid(2, "CREATE INDEX i$round ON counters (n, c$round)", "index $round");
	define_amid(1, "ALTER TABLE counters RENAME c$round TO d$round", "rename $round");
	define_amid(2, "CREATE TABLE more$round (id bigserial PRIMARY KEY, note text)", "table $round");
	$cluster->query(1, "SELECT paxos_sync(); INSERT INTO replicated.more$round (note) SELECT i::text FROM generate_series(1, 500) AS i");
}
$cluster->start($down);
$cluster->wait_until_formed;
for my $client (grep { $_->{psql} && $_->{psql}->is_waiting } @writers)
{
	my $state = $client->{psql}->await($cluster->patience)->{state};
	$told{ $client->{row} }++ if $state eq '00000';
	$unknown{ $client->{row} }++ if $state =~ /^(40003|57P0[12]|lost)$/;
}
$cluster->wait_until_equal;
for my $row (1 .. 3)
{
	my $n = $cluster->query(3, "SELECT n FROM replicated.counters WHERE id = $row");
	my ($least, $most) = ($told{$row} // 0, ($told{$row} // 0) + ($unknown{$row} // 0));
	ok($least > 0 && $n >= $least && $n <= $most, "of row $row no update is lost or made: $least <= $n <= $most");
}
everywhere('SELECT sum(d1 + d2 + d3), count(*) FROM replicated.counters', '36|6', 'columns that came while all wrote, also where the node was down');
everywhere('SELECT count(*) FROM replicated.more1, LATERAL (SELECT FROM replicated.more3 WHERE more3.note = more1.note) AS a', 500, 'tables and rows');

# ---------------------------------------------------------------- an autovacuum in the way

# One that would take minutes.
define('CREATE TABLE pages (id int PRIMARY KEY, note text) WITH (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1, '
	. 'autovacuum_vacuum_threshold = 1, autovacuum_vacuum_scale_factor = 0)');
$cluster->query(1, q{INSERT INTO replicated.pages SELECT i, repeat('x', 1000) FROM generate_series(1, 2500) AS i});
$cluster->query(1, 'UPDATE replicated.pages SET id = -id');
$cluster->wait_until_equal;
$cluster->query(2, $_) for 'ALTER SYSTEM SET autovacuum_naptime = 1', 'SELECT pg_reload_conf()';
$cluster->wait_for('an autovacuum', sub {
		$cluster->query(2, q{SELECT count(*) FROM pg_stat_progress_vacuum WHERE relid = 'replicated.pages'::regclass}) > 0;
	});
define('ALTER TABLE pages ADD COLUMN more int');
everywhere('SELECT count(*), count(more) FROM replicated.pages', '2500|0', 'an autovacuum gives way to a definition');
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'all nodes have the same rows');

done_testing();
