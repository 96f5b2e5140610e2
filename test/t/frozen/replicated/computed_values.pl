# Values that statements and DDL compute are the same on all nodes (W12, W21, W23), and a node that joins can store all of them.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Tables;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, grows => 1, conf => "paxoskv.max_command_size = '1MB'\n");

sub ddl_state { return state_of($cluster, 1, defining(@_)); }

subtest 'the clock' => sub {
	define($cluster, 'CREATE TABLE times (id int PRIMARY KEY)');
	run_sql($cluster, 1, 'INSERT INTO times VALUES (1)');
	define($cluster, (map { "ALTER TABLE times ADD $_" } q{a timestamptz DEFAULT 'now()'}, q{b timestamptz[] DEFAULT E'{\x6eow}'},
			'c timestamptz DEFAULT now()', 'd int DEFAULT pg_backend_pid()'),
		q{CREATE VIEW created AS SELECT '[now,)'::tstzrange AS since});
	is(run_sql($cluster, 1, q{SELECT abs(extract(epoch FROM now() - a)) < 3600 FROM times}), 't', "'now' is the present");
	run_sql($cluster, 2, 'INSERT INTO times (id) VALUES (2)');
	is(run_sql($cluster, 2, 'SELECT count(DISTINCT a), count(DISTINCT c) FROM times'), '1|2', 'a literal is frozen, and now() stays a call');
	is_everywhere($cluster, 'SELECT * FROM times, created ORDER BY id', undef, 'all nodes have the values of the origin');
};

subtest 'a rewrite' => sub {
	define($cluster, 'CREATE TABLE small (id int PRIMARY KEY, name text)', 'CREATE TABLE child (id int PRIMARY KEY REFERENCES small)',
		'CREATE TABLE large (id int PRIMARY KEY, name text)');
	run_sql($cluster, 1, q{INSERT INTO small SELECT i, 'n' || i FROM generate_series(1, 50) AS i; INSERT INTO child VALUES (7);}
		  . q{INSERT INTO large VALUES (1, repeat('x', 600000)); INSERT INTO large VALUES (2, repeat('y', 600000))});
	define($cluster, 'ALTER TABLE small ADD token uuid NOT NULL UNIQUE DEFAULT gen_random_uuid(), ADD n bigserial',
		'ALTER TABLE small ALTER name TYPE text USING upper(name) || random()', 'ALTER TABLE small ALTER id TYPE bigint');
	run_sql($cluster, $_, "INSERT INTO small (id) VALUES (100 + $_)") for 1, 2;
	is_everywhere($cluster, 'SELECT count(DISTINCT token), count(DISTINCT n) FROM small', '52|52', 'volatile values are computed once');
	define($cluster, 'CREATE FUNCTION new_parent() RETURNS int LANGUAGE sql AS $$INSERT INTO replicated.small (id) VALUES (150) RETURNING id$$');
	is(ddl_state('ALTER TABLE child ADD parent int DEFAULT new_parent() REFERENCES small'), '0A000', 'a default must not write rows, which would be lost');
	is(ddl_state("ALTER TABLE large $_"), '0A000', "a table that does not fit in a command: $_")
	  for 'ADD token uuid DEFAULT gen_random_uuid()', 'ALTER name TYPE text USING upper(name)', 'ALTER id TYPE float8 USING random()';
	is(ddl_state('ALTER TABLE large ALTER id TYPE bigint', 'ALTER TABLE large ADD created timestamptz DEFAULT now()'),
		'00000', '... takes immutable expressions, and any default that needs no rewrite');

	# Node 1 tries the statement on rows that node 2 has changed already.
	my ($client, $apply) = ($cluster->patient_client(1), $cluster->worker_pid(1, 'apply'));
	my $reader = $cluster->patient_client(1);
	$reader->ask($_) for 'BEGIN', 'SELECT count(*) FROM replicated.small';
	$client->send(defining('ALTER TABLE small ADD luck float8 DEFAULT random()'));
	$cluster->wait_for('the trial to wait', sub { $cluster->query(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted') > 0 });
	kill 'STOP', $apply;
	run_sql($cluster, 2, 'INSERT INTO small (id) VALUES (200)');
	my $slot = $cluster->status(2, 'applied_slot');
	$reader->ask('COMMIT');
	$cluster->wait_for('its command', sub { $cluster->status(2, 'applied_slot') > $slot });
	kill 'CONT', $apply;
	is($client->await($cluster->patience)->{state}, '00000', 'a rewrite whose rows were outdated is repeated');
	is_everywhere($cluster, 'SELECT count(luck) FROM small', 53, '... and loses no row');
};

subtest 'ADD COLUMN' => sub {
	my $hash = q{SELECT hash FROM paxoskv.table_state WHERE name = 'small'};
	my $before = run_sql($cluster, 1, $hash);
	define($cluster, q{CREATE DOMAIN label AS text DEFAULT 'none'}, q{ALTER TABLE small ADD a int DEFAULT 5, ADD b label, ADD IF NOT EXISTS name int DEFAULT 1},
		'ALTER TABLE small ADD c text');
	is(run_sql($cluster, 1, $hash), $before, 'does not hash the rows again');
	run_sql($cluster, 2, q{UPDATE small SET a = 6 WHERE id < 4; UPDATE small SET a = 5, c = 'c' WHERE id = 1; UPDATE small SET a = 5 WHERE id = 2;}
		  . 'DELETE FROM small WHERE id IN (3, 4); VACUUM FULL small');
	is(run_sql($cluster, 1, 'INSERT INTO small (id) VALUES (300) RETURNING a, b, c'), '5|none|', 'the defaults stay');
	all_agree($cluster, 'a recount finds the same hash');
};

subtest 'values that do not read back' => sub {
	define($cluster, 'CREATE TABLE narrow (id int PRIMARY KEY, v varchar(3), n numeric(3, 1), b bit(2))');
	my %cases = ('v varchar(3)' => [ q{'abcdef'::varchar}, '22001' ], 'b bit(2)' => [ q{B'101'::"bit"}, '22026' ], 'n numeric(3, 1)' => [ '1.25', '22000' ]);
	for my $column (sort keys %cases)
	{
		my ($value, $state) = @{ $cases{$column} };
		my ($name) = split / /, $column;
		is(state_of($cluster, 1, "INSERT INTO narrow (id, $name) SELECT * FROM unnest(ARRAY[ROW(1, $value)]) AS u (id int, $column)"),
			$state, "a value beyond $column is refused");
	}
	run_sql($cluster, 1, 'INSERT INTO narrow VALUES (1)');
	like(ddl_state("ALTER TABLE narrow $_"), qr/^22/, "so is DDL that would store one: $_")
	  for q{ADD c char DEFAULT (-128)::"char"::bpchar}, q{ALTER v TYPE bpchar USING (-128)::"char"::bpchar};
};

my $xml = q{E'<?xml version="1.0" encoding="UTF-8"?>\n\n\n<a/>'};
my $query = q{'a & (b & !c:*AB) <2> (''it''''s'' | (d | e))'};
my $exact = "SELECT x::text = $xml, xs[0]::text = $xml, q = $query, qs = ARRAY[${query}::tsquery, NULL] FROM documents";
define($cluster, 'CREATE TABLE documents (id int PRIMARY KEY, x xml, xs xml[], q tsquery, qs tsquery[])');
run_sql($cluster, 1, "INSERT INTO documents (id, x, xs[0], q, qs) VALUES (1, $xml, $xml, $query, ARRAY[${query}::tsquery, NULL])");
is_everywhere($cluster, $exact, 't|t|t|t', 'xml keeps its declaration, and tsquery its grouping');

subtest 'storage' => sub {
	define($cluster, 'CREATE TABLE pages (id int PRIMARY KEY, body text, title text)', 'CREATE INDEX ON pages (title)');
	run_sql($cluster, 1, q{INSERT INTO pages VALUES (1, repeat('abc ', 5000), repeat('t', 5000))});
	is(ddl_state("ALTER TABLE pages ALTER $_"), '54000', "$_ is refused for a row that would not fit")
	  for 'body SET STORAGE PLAIN', 'title SET STORAGE EXTERNAL';
	is(ddl_state('ALTER TABLE pages ALTER body SET STORAGE EXTERNAL'), '00000', '... and done for one that does');
	is_everywhere($cluster, 'SELECT pg_column_size(body) FROM pages', 20000, '... with the existing rows');
	is(ddl_state('ALTER TABLE pages ' . join ', ', map { "ADD n$_ name DEFAULT ''" } 1 .. 130), '54000', 'so are columns that make a row too wide');

	# The index fits only because the table has compressed these values.
	my @columns = map { "c$_" } 1 .. 7;
	define($cluster, 'CREATE TABLE wide (id int PRIMARY KEY, n int, ' . join(', ', map { "$_ text" } @columns) . ')');
	run_sql($cluster, 1, 'INSERT INTO wide VALUES (1, 0, ' . join(', ', (q{repeat('x', 450)}) x @columns) . ')');
	define($cluster, 'CREATE INDEX ON wide (n, ' . join(', ', @columns) . ')');
	is(state_of($cluster, 1, 'UPDATE wide SET n = 1'), '00000', 'a row that an index holds in compressed form can be updated');
	is(ddl_state('ALTER TABLE wide SET (toast_tuple_target = 8160)'), '54000', '... and must stay compressed');
};

subtest 'index entries that combine rows' => sub {
	my $long = q{numrange(0, repeat('9', 3000)::numeric)};
	define($cluster, 'CREATE TABLE bands (id int PRIMARY KEY, r numrange, m nummultirange, note text)');
	run_sql($cluster, 1, "INSERT INTO bands VALUES (1, $long, nummultirange($long))");
	is(ddl_state("CREATE INDEX ON bands USING $_"), '54000', "$_ is refused for a long value") for 'gist (r)', 'spgist (r)', 'gist (m)';
	define($cluster, 'CREATE INDEX ON bands USING gist (r) WHERE id > 1', 'CREATE INDEX ON bands USING spgist (int4range(id, id)) INCLUDE (note)');
	is(state_of($cluster, 2, "SELECT paxos_sync(); INSERT INTO bands (id, $_->[0]) VALUES (2, $_->[1])"), '54000', "so is a long $_->[0] afterwards")
	  for [ 'r', $long ], [ 'note', q{repeat('x', 2000)} ];
	is(state_of($cluster, 2, q{INSERT INTO bands (id, r) VALUES (2, '[1,2)')}), '00000', 'a short one is taken');
	is(ddl_state("CREATE INDEX ON bands USING brin $_"), '0A000', "BRIN $_")
	  for '(id int4_bloom_ops) WITH (pages_per_range = 160)', '(id int4_bloom_ops, id int4_minmax_multi_ops)';
};

subtest 'privileges' => sub {
	define($cluster, 'CREATE TABLE notes (id int PRIMARY KEY, owner name)', 'CREATE VIEW early AS TABLE notes',
		'CREATE POLICY own ON notes USING (owner = current_user)', 'ALTER TABLE notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY',
		'CREATE VIEW late AS TABLE notes', 'CREATE VIEW nested AS TABLE early', 'ALTER VIEW late SET (security_invoker = false)');
	run_sql($cluster, 2, q{INSERT INTO notes VALUES (1, 'app'), (2, 'other'); CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app;}
		  . 'GRANT USAGE ON SCHEMA replicated TO app; GRANT SELECT ON ALL TABLES IN SCHEMA replicated TO app');
	is(run_sql($cluster, 2, "SET ROLE app; SELECT id FROM $_"), 1, "view $_ obeys FORCE ROW LEVEL SECURITY") for qw(early late nested);
	$cluster->query(2, q{SET ROLE app; CREATE FUNCTION trap(oid, int) RETURNS bool LANGUAGE plpgsql AS $$BEGIN RAISE 'trapped'; END$$;}
		  . join '', map { "CREATE OPERATOR $_ (LEFTARG = oid, RIGHTARG = int, FUNCTION = trap);" } qw(>= = <>));
	is(state_of($cluster, 2, defining('CREATE TABLE plain (id serial PRIMARY KEY)', 'CREATE VIEW plainer AS TABLE plain')),
		'00000', "DDL uses no operator of the caller's search_path");
};

# Each table that was ever created would take some twenty of these locks.
define($cluster, map { ("CREATE TABLE day$_ (id bigserial PRIMARY KEY, v text)", "DROP TABLE day$_") } 1 .. 60);
join_by_snapshot($cluster, 4, "max_connections = 5\nmax_locks_per_transaction = 10\nautovacuum_max_workers = 1\n");
like(slurp_file($cluster->node(4)->logfile), qr/loaded|rows of node/, 'a node with a small lock table joins by snapshot');
is_everywhere($cluster, "$exact; SELECT * FROM times, created ORDER BY id; SELECT * FROM small ORDER BY id", undef, '... and has the same values');
run_sql($cluster, 4, 'UPDATE small SET a = a + 1');
all_agree($cluster, '... and the same hash');

done_testing();
