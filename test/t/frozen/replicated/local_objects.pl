# Replicated tables amid what a server has of its own: other tables, triggers, old snapshots, settings of sessions.  None of it
# stops a node, makes nodes differ, or makes an error say something false.  No part needs another one.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Tables qw(pad_table);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "max_prepared_transactions = 2\nautovacuum = off\n",
	node_conf => { 2 => "timezone_abbreviations = 'India'\nwal_level = logical\nmax_wal_senders = 2\n" });

sub defining { return 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_[0]) . ')'; }
sub state_of { return $cluster->answer($_[1] // 1, $_[0])->{state}; }

sub define
{
	$cluster->query(1, join ';', map { defining($_) } @_);
	$cluster->wait_until_equal;
	return;
}

sub everywhere
{
	my ($query, $expected, $what) = @_;
	$cluster->wait_until_equal;
	return is(join(' ', map { $cluster->query($_, $query) } $cluster->ids), "$expected $expected $expected", $what);
}

# A client of that node whose statements have succeeded.
sub session
{
	my ($id, @statements) = @_;
	my $client = $cluster->patient_client($id);
	for my $statement (@statements)
	{
		my $answer = $cluster->ask($client, $statement);
		die "$statement: $answer->{state} @{ $answer->{rows} }\n" if $answer->{state} ne '00000';
	}
	return $client;
}

sub wait_for_lock
{
	my ($id, $n) = @_;
	return $cluster->wait_for('a wait for a lock', sub { $cluster->query($id, 'SELECT count(*) FROM pg_locks WHERE NOT granted') >= ($n // 1) });
}

sub wait_for_log
{
	my ($id, $words) = @_;
	return $cluster->wait_for("node $id to say $words", sub { slurp_file($cluster->node($id)->logfile) =~ $words });
}

define('CREATE TABLE items (id int PRIMARY KEY, name text)');
$cluster->query(1, q{INSERT INTO replicated.items VALUES (1, 'fig'); CREATE TABLE mine (id int)});

# ---------------------------------------------------------------- definitions

subtest 'the trigger that takes the rows stays' => sub {
	is(state_of(defining($_)), '0A000', $_)
	  for (map { "ALTER TABLE items $_" } 'DISABLE TRIGGER paxoskv_capture', 'ENABLE REPLICA TRIGGER paxoskv_capture', 'ENABLE TRIGGER USER'),
	  'CREATE OR REPLACE TRIGGER paxoskv_capture BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()';
	define('CREATE TABLE parts (id int PRIMARY KEY REFERENCES items)');
	my $name = $cluster->query(1, q{SELECT min(tgname::text) FROM pg_trigger WHERE tgrelid = 'replicated.parts'::regclass AND tgisinternal});
	is(state_of(defining(qq{ALTER TABLE parts DISABLE TRIGGER "$name"})), '0A000', 'that of a foreign key has another name on each node');
};

subtest 'a definition names nothing of one node' => sub {
	$cluster->query(1, 'CREATE ROLE somebody; CREATE SCHEMA aside');
	is(state_of('CREATE TEMP TABLE draft (id int PRIMARY KEY); ' . defining($_)), '0A000', $_)
	  for 'CREATE TABLE fair (LIKE draft INCLUDING ALL)', q{COMMENT ON TABLE public.mine IS 'x'}, q{COMMENT ON ROLE somebody IS 'x'},
	  'DROP TABLE IF EXISTS public.theirs', 'DROP SCHEMA aside', 'ALTER ROLE somebody RENAME TO nobody', 'CREATE POLICY p ON public.mine USING (true)',
	  'CREATE FUNCTION f(public.mine.id%TYPE) RETURNS int LANGUAGE sql RETURN 1', 'CREATE POLICY p ON draft USING (true)';
};

subtest 'no node computes a value of its own' => sub {
	pad_table($cluster, 'items');
	is(state_of(defining("ALTER TABLE items $_")), '0A000', $_)
	  for 'ADD EXCLUDE (name WITH =) DEFERRABLE', 'ALTER name TYPE text USING lower(name)', 'ADD a int CHECK (lower(name) = name)',
	  q{ADD b text GENERATED ALWAYS AS (regexp_replace(name, '\w', '')) STORED}, 'ADD e float8 DEFAULT random(), ALTER e SET DEFAULT 0',
	  'ALTER name TYPE text USING tableoid';
	define(q{ALTER TABLE items DROP padding, ADD f oid DEFAULT 'items'::regclass});
	everywhere('SELECT f FROM replicated.items', $cluster->query(1, q{SELECT 'replicated.items'::regclass::oid}), "an OID is the origin's");
	define('ALTER TABLE items DROP f');
	define(q{ALTER TABLE items ADD due text DEFAULT 'today', ADD at timestamptz DEFAULT '2026-01-01 12:00 IST'});
	everywhere(q{SELECT due, extract(hour FROM at AT TIME ZONE 'UTC') FROM replicated.items}, 'today|10', 'a word is no time, and a zone is one zone');
};

subtest 'one node changes no definition' => sub {
	define(q{CREATE TYPE size AS ENUM ('s')}, 'CREATE SEQUENCE numbers', 'CREATE VIEW seen AS SELECT 1 AS one', 'CREATE TABLE alone (id int PRIMARY KEY)');
	$cluster->query(1, 'CREATE TABLE whole (id int) PARTITION BY LIST (id)');
	is(state_of("BEGIN; ALTER $_"), '42501', $_)
	  for (map { "$_ SET SCHEMA public" } 'TYPE replicated.size', 'SEQUENCE replicated.numbers', 'VIEW replicated.seen', 'TABLE replicated.alone'),
	  (map { "TABLE replicated.alone $_" } 'SET UNLOGGED', 'ENABLE ROW LEVEL SECURITY', 'INHERIT mine'), 'TABLE whole ATTACH PARTITION replicated.alone DEFAULT',
	  'SEQUENCE replicated.numbers SET UNLOGGED', 'VIEW replicated.seen ALTER one SET DEFAULT 2';
};

subtest 'a definition that another one overtakes' => sub {
	define(q{CREATE TYPE mood AS ENUM ('fine')});
	my $holder = session(1, 'BEGIN', 'INSERT INTO replicated.items VALUES (2)');
	my $definer = session(1);
	$definer->send(defining('CREATE TABLE moods (id int PRIMARY KEY REFERENCES items, mood mood)'));
	wait_for_lock(1);
	$cluster->query(2, defining('ALTER TYPE mood RENAME TO temper'));
	$cluster->wait_until_equal;
	$holder->ask('ROLLBACK');
	is($definer->await($cluster->patience)->{state}, '40001', 'has no effect');
};

subtest 'a definition while the rows are counted' => sub {
	define('CREATE TABLE counted (id int PRIMARY KEY)');
	$cluster->query(1, 'INSERT INTO replicated.counted VALUES (1)');
	my $release = $cluster->hold_table(2, 'paxoskv.closed_sessions');
	my $verifier = session(2);
	$verifier->send('SELECT bool_and(agrees) FROM paxos_verify()');
	wait_for_lock(2, 2);
	define('ALTER TABLE counted ADD more int');
	$release->();
	is($verifier->await($cluster->patience)->{value}, 't', 'is no difference');
};

subtest 'a deleted row that one node keeps for an old snapshot' => sub {
	define('CREATE DOMAIN digits AS text CHECK (length(VALUE) = 1)');
	for my $type (qw(int digits))
	{
		my $table = "codes_$type";
		define("CREATE TABLE $table (code text PRIMARY KEY)");
		$cluster->query(1, "INSERT INTO replicated.$table VALUES ('1'), ('one')");
		my $old = session(2, 'SELECT paxos_sync()', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1');
		$cluster->query(1, "DELETE FROM replicated.$table WHERE code = 'one'");
		$cluster->wait_for('the index', sub { state_of(defining("CREATE INDEX as_$type ON $table (CAST(code AS $type))")) eq '00000' });
		wait_for_log(2, qr/deleted rows of replicated.$table/);
		is($old->ask("SELECT count(*) FROM replicated.$table")->{value}, 2, 'is there for the snapshot');
		$old->ask('COMMIT');
		everywhere("SELECT to_regclass('replicated.as_$type')", "replicated.as_$type", "is no verdict on an index of $type");
	}
};

# Returns the SQLSTATE of DDL on a table that gets a row with this value after the trial.
sub ddl_after_new_row
{
	my ($table, $ddl, $value) = @_;
	my ($holder, $definer) = (session(1, 'BEGIN', "INSERT INTO replicated.$table VALUES (0)"), session(1));
	my $apply = $cluster->worker_pid(1, 'apply');
	$definer->send(defining("ALTER TABLE $table $ddl"));
	wait_for_lock(1);
	kill 'STOP', $apply;
	$cluster->query(2, "INSERT INTO replicated.$table VALUES (1, '$value')");
	my $slot = $cluster->status(2, 'chosen_slot');
	$holder->ask('ROLLBACK');
	$cluster->wait_for('the definition to be chosen', sub { $cluster->status(2, 'chosen_slot') > $slot });
	kill 'CONT', $apply;
	return $definer->await($cluster->patience)->{state};
}

subtest 'a new row that cannot be converted' => sub {
	define('CREATE TABLE sums (id int PRIMARY KEY, sum numeric)', 'CREATE TABLE queries (id int PRIMARY KEY, query text)');
	$cluster->query(1, 'INSERT INTO replicated.sums VALUES (2)');
	pad_table($cluster, 'sums');
	$cluster->wait_until_equal;
	is(ddl_after_new_row('sums', 'ALTER sum TYPE int', 'NaN'), '40001', 'is a verdict');
	is(ddl_after_new_row('queries', 'ADD CHECK (numnode(query::tsquery) > 0)', 'a b'), '40001', '... also if that is a syntax error');
};

subtest 'a table of one node with a replicated domain' => sub {
	define('CREATE DOMAIN amount AS int');
	$cluster->query(3, 'CREATE TABLE debts (sum replicated.amount); INSERT INTO debts VALUES (-1), (1)');
	$cluster->expect(3, 'stall', like => qr/debts/);
	$cluster->query(1, defining('ALTER DOMAIN amount ADD CONSTRAINT positive CHECK (VALUE > 0)'));
	wait_for_log(3, qr/"debts" contains values/);
	$cluster->query(3, 'DELETE FROM debts WHERE sum < 0');
	everywhere(q{SELECT count(*) FROM pg_constraint WHERE conname = 'positive'}, 1, 'is no verdict on a constraint');
	$cluster->query(1, defining('DROP DOMAIN amount CASCADE'));
	wait_for_log(3, qr/cannot drop column sum/);
	is($cluster->query(3, 'ALTER TABLE debts ALTER sum TYPE int; TABLE debts'), 1, 'loses no column by CASCADE');
	everywhere(q{SELECT to_regtype('replicated.amount') IS NULL}, 't', '... and its node goes on');
};

# ---------------------------------------------------------------- rows

subtest 'a row that apply could not write or find' => sub {
	define('CREATE TABLE odd (id text PRIMARY KEY, at timestamp(0), tree pg_node_tree)');
	is(state_of(q{INSERT INTO replicated.odd VALUES (repeat('x', 1500))}), '54000', 'a key that is too long to delete its row');
	is(state_of(q{INSERT INTO replicated.odd VALUES ('a', '294276-12-31 23:59:59.9')}), '22008', 'a value whose text cannot be read');
	is(state_of(q{INSERT INTO replicated.odd SELECT 'b', NULL, ev_action FROM pg_rewrite LIMIT 1}), '0A000', '... a type');
};

subtest 'what a statement sets off' => sub {
	$cluster->query(1, q{CREATE TABLE fired (id int); CREATE TABLE ruled (id int);
		CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN INSERT INTO replicated.items VALUES (10); PERFORM 1 / NEW.id; RETURN NEW; END$$;
		CREATE TRIGGER fire AFTER INSERT ON fired FOR EACH ROW EXECUTE FUNCTION fire();
		CREATE RULE also AS ON INSERT TO ruled DO ALSO (INSERT INTO replicated.items VALUES (11); INSERT INTO replicated.items VALUES (1))});
	is(state_of('INSERT INTO fired VALUES (0)'), '22012', 'a trigger fails');
	is(state_of('INSERT INTO ruled VALUES (0)'), '23505', 'a rule fails');
	is(state_of(q{INSERT INTO replicated.items VALUES (1, paxos_execute('INSERT INTO replicated.items VALUES (12)'))}), '0A000', 'paxos_execute() in a statement that may be run again');
	everywhere('SELECT count(*) FROM replicated.items WHERE id IN (10, 11, 12)', 0, 'nothing is left');
};

subtest 'an error after the rows are changed' => sub {
	is(state_of('SET client_encoding = LATIN1; INSERT INTO replicated.items VALUES (20) RETURNING chr(8364)'), '40003', 'does not say that they are not');
	is(state_of('SET log_min_messages = panic; SET client_encoding = LATIN1; INSERT INTO replicated.items VALUES (21) RETURNING chr(8364)'), '40003', '... whatever is logged');
	is(state_of('INSERT INTO replicated.items VALUES (22); SELECT 1 / 0'), '22012', 'the next statement has its own');
	is(state_of(q{SELECT paxos_execute($$INSERT INTO replicated.items VALUES (23) RETURNING '"\u0000"'::json$$)}), '22P05', 'an answer that is no jsonb');
	everywhere(q{SELECT string_agg(id::text, ',' ORDER BY id) FROM replicated.items WHERE id BETWEEN 20 AND 23}, '20,21,22', 'the rows');
};

subtest 'a repeated call that meets what the first one did' => sub {
	$cluster->query(2, q{CREATE FUNCTION pause() RETURNS int LANGUAGE sql AS 'SELECT pg_advisory_xact_lock(1); SELECT 30'});
	$cluster->query(1, q{CREATE FUNCTION pause() RETURNS int LANGUAGE sql AS 'SELECT 30'});
	my $call = q{SELECT paxos_execute('INSERT INTO replicated.items VALUES (pause())', request_id => 'twice')};
	my ($holder, $second) = (session(2, 'SELECT pg_advisory_lock(1)'), session(2));
	$second->send($call);
	wait_for_lock(2);
	my $first = $cluster->query(1, $call);
	$holder->ask($_) for 'SELECT paxos_sync()', 'SELECT pg_advisory_unlock(1)';
	is($second->await($cluster->patience)->{value}, $first, 'has its answer');
};

subtest 'a subscription' => sub {
	my $publisher = PaxosKV::Cluster::quote($cluster->node(2)->connstr('postgres'));
	$cluster->query(2, 'CREATE PUBLICATION items FOR TABLE replicated.items');
	is(state_of("BEGIN; CREATE SUBSCRIPTION items CONNECTION $publisher PUBLICATION items WITH (create_slot = false)"), '42501', 'writes to no replicated table');
};

subtest 'a pipeline' => sub {
	my $script = PostgreSQL::Test::Utils::tempdir() . '/pipeline';
	append_to_file($script, join "\n", '\startpipeline', 'SELECT 1;', (map { "INSERT INTO replicated.items VALUES ($_);" } 35, 36, 1), "\\endpipeline\n");
	my (undef, $error) = run_command([ qw(pgbench -n -t 1 -M extended -f), $script, $cluster->node(1)->connstr('postgres') ]);
	like($error, qr/ERROR: +duplicate key/, 'its last statement fails by itself');
	everywhere('SELECT count(*) FROM replicated.items WHERE id IN (35, 36)', 2, 'those before it stay');
};

# ---------------------------------------------------------------- COMMIT

subtest 'COMMIT ends its transaction' => sub {
	define('CREATE TABLE late (id int PRIMARY KEY REFERENCES items INITIALLY DEFERRED)');
	for my $case ([ '23503', 'INSERT INTO replicated.late VALUES (99)' ], [ '23503', 'SAVEPOINT a', 'INSERT INTO replicated.late VALUES (99)' ],
		[ '0A000', 'INSERT INTO replicated.late VALUES (1)', 'NOTIFY x' ], [ '00000', 'INSERT INTO replicated.late VALUES (1)', 'DELETE FROM replicated.late' ])
	{
		my ($state, @statements) = @$case;
		my $client = session(1, 'BEGIN', @statements);
		is(join(' ', map { $client->ask($_)->{state} } 'COMMIT', 'SELECT 1'), "$state 00000", join '; ', @statements);
	}
	is(state_of('SET default_transaction_read_only = on; BEGIN READ WRITE; INSERT INTO replicated.late VALUES (1); COMMIT'), '00000', 'READ WRITE');
};

subtest 'nothing vanishes' => sub {
	my ($host, $port) = ($cluster->node(1)->host, $cluster->node(1)->port);
	$cluster->query(1, qq{CREATE EXTENSION postgres_fdw; CREATE SERVER here FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '$host', port '$port', dbname 'postgres');
		CREATE USER MAPPING FOR CURRENT_USER SERVER here; CREATE FOREIGN TABLE far (id int) SERVER here OPTIONS (table_name 'mine')});
	my $change = q{UPDATE replicated.items SET name = 'fig' WHERE id = 1};
	is(state_of("BEGIN; $change; $_; COMMIT"), '0A000', $_) for 'INSERT INTO far VALUES (1)', 'TRUNCATE far', q{SELECT pg_logical_emit_message(true, 'a', 'b')};
	is(state_of("BEGIN; $change; TABLE far; COMMIT"), '00000', 'a foreign table can be read');
	is($cluster->query(1, "$change AND set_config('work_mem', '7MB', false) <> ''; SHOW work_mem"), '7MB', 'set_config() in a statement');
	is($cluster->query(1, "BEGIN; $change; SET track_functions = pl; SET SESSION AUTHORIZATION pg_monitor; SET ROLE pg_read_all_stats; COMMIT; "
			  . q{SELECT current_setting('track_functions'), session_user, current_user}), 'pl|pg_monitor|pg_read_all_stats', 'settings and roles');
};

subtest 'a prepared transaction holds no row' => sub {
	is(state_of(q{SET paxoskv.in_transaction = join; BEGIN; SELECT FROM replicated.items FOR KEY SHARE; INSERT INTO mine VALUES (1); SELECT paxos_put('a', 'b'); COMMIT}),
		'0A000', 'that of keys');
	is(state_of(q{BEGIN; INSERT INTO replicated.items VALUES (1) ON CONFLICT (id) DO UPDATE SET name = '' WHERE false; PREPARE TRANSACTION 'x'}), '0A000', 'that of a user');
};

subtest 'what SERIALIZABLE has read' => sub {
	define(map { "CREATE TABLE $_ (id int PRIMARY KEY)" } 'copied', 'dropped');
	my $client = session(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'COPY replicated.copied TO STDOUT', 'INSERT INTO replicated.items VALUES (40)');
	$cluster->query(1, 'INSERT INTO replicated.copied VALUES (1)');
	is($client->ask('COMMIT')->{state}, '40001', 'by COPY');
	$client = session(2, 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'SAVEPOINT a', 'TABLE replicated.dropped', 'ROLLBACK TO a', 'INSERT INTO replicated.items VALUES (41)');
	define('DROP TABLE dropped');
	is($client->ask('COMMIT')->{state}, '40001', 'of a table that is gone');
};

# ---------------------------------------------------------------- nodes that begin anew

subtest 'a sequence that belongs to a text' => sub {
	define('CREATE SEQUENCE bill', q{CREATE TABLE bills (id text PRIMARY KEY DEFAULT 'B-' || nextval('bill'))}, 'ALTER SEQUENCE bill OWNED BY bills.id');
	$cluster->query(3, 'INSERT INTO replicated.bills DEFAULT VALUES');
	$cluster->stop(3);
	$cluster->start(3);
	$cluster->wait_until_formed;
	is(state_of('INSERT INTO replicated.bills DEFAULT VALUES', 3), '00000', 'keeps no node from starting');
};

subtest 'a sequence of one node at its end' => sub {
	define('CREATE SEQUENCE spent');
	$cluster->query(2, q{SELECT setval('replicated.spent', 9223372036854775807)});
	define('CREATE SEQUENCE fresh');
	everywhere(q{SELECT to_regclass('replicated.fresh')}, 'replicated.fresh', 'is no verdict on a definition');
};

is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'all nodes have the same rows');
unlike(slurp_file($cluster->node($_)->logfile), qr/ leak:|was not closed|you don't own a lock/, "nothing leaks on node $_") for $cluster->ids;
done_testing();
