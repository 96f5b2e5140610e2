# Statements after which a secondary is hard to keep exact.  None of them may trip a guard (M29), stop replay or need a snapshot, and
# the result has to survive a switchover, a snapshot and a restore.

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

# In this locale, "$1.50" means 150.  Few systems have it installed.
my $locales = PostgreSQL::Test::Utils::tempdir();
my $has_locale = system("localedef -i es_AR -f ISO-8859-1 '$locales/es_AR' >/dev/null 2>&1") == 0;
local $ENV{LOCPATH} = $has_locale ? $locales : '';

my $cluster = PaxosKV::Primary->new(nodes => 2);
my $primary = $cluster->primary;
my ($secondary) = $cluster->secondaries;
my ($host, $port) = ($cluster->node($primary)->host, $cluster->node($primary)->port);
my @probes;

# Runs a script, and then a query on the secondary.  The query is repeated on every later copy.
sub replays
{
	my ($name, $script, $query, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->query($primary, $script);
	$expected //= $cluster->query($primary, $query);
	my $error = $cluster->query($secondary, 'SELECT replay_error FROM paxos_status() WHERE (SELECT paxos_sync()) > 0');
	is($error || $cluster->query($secondary, $query), $expected, $name) or die "the secondary is of no further use\n";
	push @probes, [ $query, $expected ];
	return;
}

sub probe
{
	my ($copy, $id, $name) = @_;
	return is($copy->query($id, join ";\n", map { $_->[0] } @probes), join("\n", map { $_->[1] } @probes), $name);
}

replays('a column that gets two defaults', <<'SQL', "SELECT pg_get_expr(adbin, 0) FROM pg_attrdef WHERE adrelid = 'accounts'::regclass", 'false');
CREATE TABLE accounts AS SELECT 1 AS id;
ALTER TABLE accounts ADD verified bool NOT NULL DEFAULT true, ALTER verified SET DEFAULT false;
CREATE TABLE counted (id int GENERATED ALWAYS AS IDENTITY, since date);
ALTER TABLE counted DROP since, ADD since date DEFAULT now();
CREATE TABLE alike (LIKE counted INCLUDING ALL);
SQL

replays('a range type that has left its constructors behind', <<'SQL', <<'QUERY', "public.depth public.depth_multirange\n{[1,3)}");
CREATE TYPE depth AS RANGE (subtype = int);
CREATE VIEW shallow AS SELECT depth_multirange(depth(1, 3));
CREATE SCHEMA sea;
ALTER TYPE depth SET SCHEMA sea;
ALTER TYPE sea.depth RENAME TO "Depth 2";
ALTER TYPE depth_multirange RENAME TO depths;
SQL
SELECT string_agg(DISTINCT pronamespace::regnamespace || '.' || proname, ' ') FROM pg_proc WHERE proname ~* '^depth'; TABLE shallow
QUERY

replays('a constraint that is valid only in a child', <<'SQL', "SELECT count(*) FROM pg_constraint WHERE conname = 'small' AND convalidated", 1);
ALTER TABLE counted ADD CONSTRAINT small CHECK (id < 9) NOT VALID;
CREATE TABLE heir () INHERITS (counted);
SQL

replays('a constraint that is replaced with its column', <<'SQL', "SELECT convalidated FROM pg_constraint WHERE conname = 'stock_b_check'", 'f');
CREATE TABLE stock (a int, b int CHECK (b > 0));
ALTER TABLE stock ALTER a TYPE bigint, DROP b, ADD b int, ADD CHECK (b > 1) NOT VALID;
SQL

$cluster->query($primary, 'CREATE TABLE twice AS SELECT 1 AS a FROM generate_series(1, 2)');
$cluster->try($primary, 'CREATE UNIQUE INDEX CONCURRENTLY twice_a_key ON twice (a)');
replays('a name that an invalid index has taken', <<'SQL', "SELECT conname FROM pg_constraint WHERE conrelid = 'twice'::regclass", 'twice_a_key1');
DELETE FROM twice; ALTER TABLE twice ADD UNIQUE (a); DROP INDEX twice_a_key;
SQL

$cluster->query($primary, 'CREATE SCHEMA tenant; CREATE TABLE tenant.twice AS SELECT 1 AS a FROM generate_series(1, 2)');
for my $how ('', 'CONCURRENTLY')
{
	$cluster->try($primary, 'CREATE UNIQUE INDEX CONCURRENTLY "By a" ON tenant.twice (a)');
	replays("DROP INDEX $how of an invalid index that hides another", <<"SQL", "SELECT schemaname FROM pg_indexes WHERE indexname = 'By a'", 'public');
CREATE UNIQUE INDEX IF NOT EXISTS "By a" ON public.twice (a);
SET search_path = tenant, public; DROP INDEX $how "By a";
SQL
}

replays('a USING clause for a child that is not rewritten', <<'SQL', 'SELECT body FROM notes', 'kept');
CREATE TABLE notes (body varchar(5)); CREATE TABLE memos (id uuid) INHERITS (notes); INSERT INTO memos VALUES ('kept');
ALTER TABLE notes ALTER body TYPE text USING body::text, ADD id uuid DEFAULT gen_random_uuid();
SQL

replays('children that lack different columns', <<'SQL', 'SELECT pid, n FROM jobs');
CREATE TABLE jobs (); CREATE TABLE new_jobs (id uuid, pid int) INHERITS (jobs); CREATE TABLE old_jobs (id uuid) INHERITS (jobs);
INSERT INTO old_jobs DEFAULT VALUES;
ALTER TABLE jobs ADD id uuid DEFAULT gen_random_uuid(), ADD n int DEFAULT 5, ADD pid int DEFAULT pg_backend_pid();
SQL

replays('an attribute whose domain has a default', <<'SQL', 'TABLE tasks');
CREATE DOMAIN pid AS int DEFAULT pg_backend_pid();
CREATE TYPE task AS (id int); CREATE TABLE tasks OF task; INSERT INTO tasks VALUES (1);
ALTER TYPE task ADD ATTRIBUTE pid pid CASCADE;
SQL

replays('a default with a null element', <<'SQL', 'SELECT tags[1] IS NULL FROM notes', 't');
SET array_nulls = off; ALTER TABLE notes ADD tags text[] DEFAULT ARRAY[NULL];
SQL

SKIP:
{
	skip 'localedef cannot compile es_AR', 2 if !$has_locale;
	replays('a default in another currency', "SET lc_monetary = 'es_AR'; ALTER TABLE notes ADD price money DEFAULT 1.5",
		'SELECT price::numeric FROM notes', '1.50');
	replays('partition bounds in another currency', <<'SQL', 'SELECT count(*) FROM fees WHERE fee IN (1.5::money, 2.5::money)', 2);
SET lc_monetary = 'es_AR'; CREATE DOMAIN fee AS money; CREATE TABLE fees (fee fee) PARTITION BY LIST (fee);
CREATE TABLE low_fees PARTITION OF fees (fee DEFAULT '1,5') FOR VALUES IN (1.5);
CREATE TABLE high_fees (fee fee); ALTER TABLE fees ATTACH PARTITION high_fees FOR VALUES IN ('2,5');
INSERT INTO fees VALUES (1.5), (2.5);
SQL
}

replays('a foreign key to a primary key that is not the first index', <<'SQL', "SELECT conindid::regclass FROM pg_constraint WHERE conname = 'boss'", 'staff_pkey');
CREATE TABLE staff (id int UNIQUE, boss int); ALTER TABLE staff ADD PRIMARY KEY (id);
ALTER TABLE staff ADD CONSTRAINT boss FOREIGN KEY (boss) REFERENCES staff;
SQL

replays('a default that differs between children', <<'SQL', 'SELECT lot FROM jobs');
CREATE FUNCTION lot() RETURNS float8 STABLE LANGUAGE plpgsql AS 'BEGIN RETURN random(); END';
ALTER TABLE jobs ADD lot float8 DEFAULT lot();
SQL

replays('children of a foreign table that lack different columns', <<'SQL', 'TABLE second_heir');
CREATE FOREIGN DATA WRAPPER idle; CREATE SERVER idle FOREIGN DATA WRAPPER idle; CREATE FOREIGN TABLE absent () SERVER idle;
CREATE TABLE first_heir (pid int) INHERITS (absent); CREATE TABLE second_heir () INHERITS (absent); INSERT INTO second_heir DEFAULT VALUES;
ALTER TABLE absent ADD n int DEFAULT 5, ADD pid int DEFAULT pg_backend_pid();
SQL

replays('values under other styles', <<'SQL', "SELECT *, (SELECT pg_get_expr(relpartbound, 0) FROM pg_class WHERE relname = 'style') FROM styles");
SET datestyle = 'SQL, DMY'; SET intervalstyle = sql_standard; SET timezone = 'Asia/Kolkata'; SET extra_float_digits = -9;
SET bytea_output = escape; SET xmlbinary = hex; SET quote_all_identifiers = on; SET standard_conforming_strings = off;
CREATE TABLE styles (i interval, d date, f float8, t text) PARTITION BY RANGE (i, d, f, t);
CREATE TABLE style PARTITION OF styles FOR VALUES FROM ('-1 2:00', '1/2/0003 BC', pi(), chr(92)) TO ('-1 day +2:00', '1/2/03', '-0', '');
INSERT INTO styles VALUES ('-1 day', now(), 0, ''); CREATE INDEX by_style ON style (i); DROP INDEX by_style;
ALTER TABLE styles ADD a interval DEFAULT '-1 2:00', ADD b tstzrange DEFAULT tstzrange('1/2/03', now()), ADD c point DEFAULT point(pi(), 0),
	ADD e bytea DEFAULT sha224(''), ADD g regconfig DEFAULT 'french', ADD h tsquery DEFAULT 'a <-> (b <-> c)', ADD j char(3) DEFAULT '';
SQL

replays('a default that names a role', 'SET ROLE app; CREATE TABLE owned AS SELECT 1; ALTER TABLE owned ADD who regrole DEFAULT current_user::regrole',
	'SELECT who FROM owned', 'app');

replays('a default that is an XML fragment', <<'SQL', 'SELECT markup FROM notes', 'a<b/>') if check_pg_config('#define USE_LIBXML 1');
SET xmloption = document; ALTER TABLE notes ADD markup xml DEFAULT xmlparse(CONTENT 'a<b/>');
SQL

# The reader makes DROP INDEX CONCURRENTLY wait after it has marked the index as invalid.
$cluster->query($primary, 'CREATE INDEX half_dropped ON twice (a)');
my $reader = PaxosKV::Session->new($cluster->node($primary), 'postgres');
$reader->run(60, 'BEGIN', 'TABLE twice');
$cluster->try($primary, "SET lock_timeout = '100ms'; DROP INDEX CONCURRENTLY half_dropped");
$reader->run(60, 'COMMIT');
is($cluster->query($secondary, "SELECT FROM paxos_sync(); SELECT to_regclass('half_dropped')"), '', 'an index whose concurrent drop was canceled is gone elsewhere');
replays('dropping an index that is invalid only on the primary', 'DROP INDEX half_dropped', "SELECT to_regclass('half_dropped') IS NULL", 't');

replays('foreign keys with a choice of indexes', <<'SQL', "SELECT conname FROM pg_constraint WHERE confrelid = 'customers'::regclass", 'kept');
CREATE TABLE customers (a int, b int);
CREATE UNIQUE INDEX a1 ON customers (a); CREATE UNIQUE INDEX b1 ON customers (b);
ALTER TABLE customers ADD CONSTRAINT a2 UNIQUE (a), ADD CONSTRAINT b2 UNIQUE (b);
REINDEX INDEX CONCURRENTLY a1; REINDEX INDEX CONCURRENTLY b1;
CREATE TABLE orders (a int CONSTRAINT kept REFERENCES customers (a), b int REFERENCES customers (b)) PARTITION BY LIST (a);
CREATE TABLE orders_1 PARTITION OF orders DEFAULT;
DROP INDEX a1;
ALTER TABLE customers DROP CONSTRAINT b2 CASCADE;
DROP TABLE orders_1;
ANALYZE orders;
ALTER TABLE orders ADD c int, ALTER c SET NOT NULL;
SQL

replays('hash partitions of an enum', <<'SQL', <<'SQL', 100);
CREATE TEMP TABLE other_oids (a text);
CREATE TYPE region AS ENUM ('north', 'south');
CREATE TABLE sales (region region, id int) PARTITION BY HASH (region, id);
CREATE TABLE sales_0 PARTITION OF sales FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE sales_1 PARTITION OF sales FOR VALUES WITH (MODULUS 2, REMAINDER 1);
ALTER TYPE region ADD VALUE 'east' BEFORE 'south'; ALTER TYPE region ADD VALUE IF NOT EXISTS 'west';
INSERT INTO sales SELECT * FROM unnest(enum_range(NULL::region)), generate_series(1, 25);
SQL
SELECT sum((SELECT count(*) FROM sales WHERE region = r AND id = i)) FROM unnest(enum_range(NULL::region)) AS r, generate_series(1, 25) AS i
SQL

replays('indexes on the same column', <<'SQL', "SELECT 'z'::regclass::oid < 'a'::regclass::oid", 't');
CREATE INDEX z ON sales (id); CREATE INDEX a ON sales (id DESC);
SQL

replays('a choice of indexes to attach', <<'SQL', "SELECT relispartition FROM pg_class WHERE relname = 'spare'", 't');
CREATE INDEX first ON sales_0 (region); CREATE INDEX spare ON sales_0 (region);
REINDEX INDEX CONCURRENTLY first;
CLUSTER sales_0 USING first;
CREATE INDEX ON sales (region);
ALTER TABLE sales_0 ADD CONSTRAINT one UNIQUE (id, region), ADD CONSTRAINT two UNIQUE (id, region);
REINDEX INDEX CONCURRENTLY one;
ALTER TABLE sales ADD UNIQUE (id, region);
SQL

replays('a partition whose primary key also fits a unique index', <<'SQL', "SELECT count(*) FROM pg_indexes WHERE tablename = 'old_visits'", 2);
CREATE TABLE visits (id int NOT NULL) PARTITION BY LIST (id); CREATE UNIQUE INDEX ON visits (id); ALTER TABLE visits ADD PRIMARY KEY (id);
CREATE TABLE of_visits (id int REFERENCES visits);
CREATE TABLE old_visits (id int PRIMARY KEY); CREATE UNIQUE INDEX ON old_visits (id);
REINDEX INDEX CONCURRENTLY old_visits_pkey;
ALTER TABLE visits ATTACH PARTITION old_visits DEFAULT;
DROP TABLE of_visits;
SQL

replays('a foreign partition with a volatile bound', <<'SQL', "SELECT relispartition FROM pg_class WHERE relname = 'far_draws'", 't');
CREATE FOREIGN DATA WRAPPER inert; CREATE SERVER far FOREIGN DATA WRAPPER inert;
CREATE TABLE draws (n float8) PARTITION BY LIST (n);
CREATE FOREIGN TABLE far_draws PARTITION OF draws FOR VALUES IN (random()) SERVER far;
SQL

my $range = "SELECT spans(span('a=>1', 'b=>2')) @> 'a=>2'::hstore, '{1}'::positive[]";
replays('the OIDs of types', <<'SQL', <<"SQL");
SET ROLE app;
CREATE EXTENSION hstore;
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN amount AS positive;
ALTER DOMAIN positive SET DEFAULT 1;
CREATE TYPE span AS RANGE (subtype = hstore, multirange_type_name = spans);
SQL
$range, '{hstore, hstore[], region, region[], positive, positive[], span, span[], spans, spans[]}'::regtype[]::oid[],
	(SELECT count(*) FROM pg_shdepend WHERE objid = 'positive'::regtype)
SQL

$cluster->query($primary, 'CREATE EXTENSION postgres_fdw');
$cluster->query($secondary, 'SELECT paxos_sync()');
like($cluster->try($secondary, 'CREATE CAST (varchar AS uuid) WITH INOUT; CREATE SERVER crm FOREIGN DATA WRAPPER postgres_fdw')->{err},
	qr/WARNING.*cast .* exists only on this node.*WARNING.*server crm/s, 'a secondary warns that its objects stay local');
replays('objects without a schema', <<"SQL", 'SELECT id, (SELECT count(*) FROM known) FROM remote.accounts', '1|0');
CREATE CAST (varchar AS uuid) WITH INOUT AS IMPLICIT;
CREATE ACCESS METHOD pile TYPE TABLE HANDLER heap_tableam_handler;
CREATE TABLE imports USING pile AS SELECT NULL::uuid AS id, NULL::varchar AS name;
CREATE VIEW known AS SELECT FROM imports WHERE id = name;
CREATE SERVER "it's" FOREIGN DATA WRAPPER postgres_fdw OPTIONS (port '$port', host '$host', dbname 'postgres');
CREATE USER MAPPING FOR CURRENT_USER SERVER "it's";
ALTER SERVER "it's" RENAME TO crm;
CREATE SCHEMA remote;
IMPORT FOREIGN SCHEMA public LIMIT TO (accounts) FROM SERVER crm INTO remote;
ALTER FOREIGN TABLE remote.accounts OPTIONS (fetch_size '9'), ADD packed text COMPRESSION pglz;
SET paxoskv.new_objects = local;
CREATE SERVER own FOREIGN DATA WRAPPER postgres_fdw;
CREATE USER MAPPING FOR app SERVER own;
SQL

replays('limits and privileges of the server', <<'SQL', <<'SQL', '77|t');
ALTER DATABASE postgres CONNECTION LIMIT 77;
GRANT SET ON PARAMETER log_statement TO app;
SQL
SELECT datconnlimit, has_parameter_privilege('app', 'log_statement', 'SET') FROM pg_database WHERE datname = 'postgres'
SQL

replays('names of hidden and dropped tables', <<'SQL', 'SELECT min(what::text) FILTER (WHERE n = 1), count(*) FROM audit', 'hidden.a|2');
CREATE SCHEMA hidden CREATE TABLE a () CREATE TABLE b () CREATE TABLE c ();
CREATE TABLE audit (what regclass PRIMARY KEY, n int, more regclass[] DEFAULT NULL);
ALTER TABLE audit OWNER TO app;
INSERT INTO audit VALUES ('hidden.a', 1, NULL), ('hidden.b', 2, '{hidden.a, hidden.b}'), ('hidden.c', 3, NULL);
DROP TABLE hidden.b, hidden.c;
DELETE FROM audit WHERE n = 2;
SQL

my $own = $cluster->query($secondary, "SET paxoskv.new_objects = local; CREATE SCHEMA mine; SELECT 'mine'::regnamespace::oid");
replays('an OID that is in use only here', "CREATE TABLE stale AS SELECT ${own}::regnamespace AS a", "SELECT a::text = 'mine' FROM stale", 'f');
replays('a new label of a new enum', "BEGIN; CREATE TYPE size AS ENUM (); ALTER TYPE size ADD VALUE 's'; SELECT 's'::size; COMMIT", "SELECT 's'::size")
  if $cluster->query($primary, 'SHOW server_version_num') >= 170_000;

replays('a default text search configuration that is gone', <<'SQL', "SELECT 'search'::regconfig");
CREATE TEXT SEARCH CONFIGURATION search (COPY = english);
SET default_text_search_config = 'public.search';
DROP TEXT SEARCH CONFIGURATION search;
CREATE TEXT SEARCH CONFIGURATION search (COPY = french);
SQL

replays('partitions beside temporary functions and deferred triggers', <<'SQL', 'TABLE whole', 1);
CREATE TABLE whole (a int, b int) PARTITION BY LIST (a);
CREATE FUNCTION pg_temp.f(int) RETURNS text RETURN 'x';
ALTER TABLE whole ALTER b TYPE text USING pg_temp.f(b);
ALTER TABLE whole DROP b;
CREATE TABLE piece AS SELECT 2 AS a;
CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE CONSTRAINT TRIGGER later AFTER UPDATE ON piece INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nothing();
DO 'BEGIN UPDATE piece SET a = 1; ALTER TABLE whole ATTACH PARTITION piece FOR VALUES IN (1); END';
SQL

replays('index functions that a dump cannot restore', <<'SQL', 'TABLE words', 'a');
CREATE EXTENSION unaccent;
ALTER FUNCTION unaccent(text) IMMUTABLE;
CREATE TABLE empty (a text); CREATE INDEX ON empty (unaccent(a));
CREATE FUNCTION inner_key(text) RETURNS text IMMUTABLE RETURN $1;
CREATE FUNCTION outer_key(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN inner_key($1); END';
CREATE TABLE words (a text); CREATE INDEX ON words (outer_key(a));
CREATE FUNCTION add_word() RETURNS void SECURITY DEFINER LANGUAGE sql AS $$INSERT INTO words VALUES ('a')$$;
SET ROLE app;
SELECT add_word();
SQL

# Like pgvector, this raises an error from C that names the setting.
replays('an index that needs more memory', <<'SQL', "SELECT attname FROM pg_attribute WHERE attrelid = 'hungry'::regclass");
CREATE FUNCTION needs_memory(int) RETURNS int IMMUTABLE RETURN
	CASE WHEN pg_size_bytes(current_setting('maintenance_work_mem')) > 2e8 THEN $1 ELSE concat('maintenance_work_mem', $1)::int END;
SET maintenance_work_mem = '1GB';
CREATE INDEX hungry ON accounts (needs_memory(id));
ALTER FUNCTION needs_memory RENAME TO renamed;
SQL

my $share = $cluster->query($primary, "SELECT setting FROM pg_config WHERE name = 'SHAREDIR'");
PaxosKV::Primary::install_package($share, 'extends_path', 1, 1 => <<'SQL');
DO $$ DECLARE path text := (SELECT reset_val || ', more' FROM pg_settings WHERE name = 'search_path'); BEGIN
	EXECUTE format('ALTER DATABASE postgres SET search_path = %s; SET search_path = %1$s', path); END $$;
CREATE TABLE of_script (a int);
SQL
$cluster->query($_, 'SELECT pg_reload_conf()') for $cluster->ids;
$cluster->comes_to_show($primary, "SELECT count(*) FROM paxoskv.kv WHERE value ~ ' extends_path='", 2, 'all nodes have a package');
replays('... whose script extends the search_path', 'CREATE EXTENSION extends_path', 'SHOW search_path', '"$user", public, more');

replays('an event trigger that writes', <<'SQL', 'SELECT count(*), (SELECT evtname FROM pg_event_trigger) FROM ddl_log', '3|log_ddl');
CREATE TABLE ddl_log (tag text);
CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.ddl_log VALUES (tg_tag); END';
CREATE EVENT TRIGGER log_ddl ON ddl_command_end EXECUTE FUNCTION log_ddl();
ALTER EVENT TRIGGER log_ddl ENABLE ALWAYS;
DROP TABLE IF EXISTS nothing; CREATE SCHEMA IF NOT EXISTS public; CREATE TABLE logged ();
SQL
is($cluster->try($secondary, 'CREATE TEMP TABLE scratch ()')->{err}, '', "... is not in the way of a secondary's own DDL");

my $verify = 'SELECT count(*) FROM paxos_verify() WHERE agrees';
is(join('', @{ $cluster->try($primary, $verify) }{qw(out err)}), 2, 'the nodes agree');
my $session = PaxosKV::Session->new($cluster->node($secondary), 'postgres');
my $before = $session->run(60, $range)->{out};
# pg_dump sets the compression of a foreign table's column, which PostgreSQL rejects.
$cluster->expect($secondary, 'difference', like => qr/skipping .* SET COMPRESSION/);
$cluster->query($secondary, 'SELECT paxos_resync()');
probe($cluster, $secondary, 'all of this survives a snapshot');
is($session->run(60, 'SELECT WHERE false', $range)->{out}, $before, '... also in a session that has used the old types');
is(join('', @{ $cluster->try($primary, $verify) }{qw(out err)}), 2, '... after which the nodes agree');
probe(PaxosKV::Primary->restored([ $cluster->back_up ], skips => qr/SET COMPRESSION/), 1, 'it survives a restore');
$cluster->query($primary, 'CREATE TABLE thrice AS SELECT 1 AS a FROM generate_series(1, 3)');
$cluster->try($primary, 'CREATE UNIQUE INDEX CONCURRENTLY thrice_a_key ON thrice (a)');
$cluster->query($primary, <<'SQL');
CREATE TABLE emptied AS TABLE thrice; CREATE TABLE widened AS TABLE thrice;
CREATE TABLE codes (a varchar(5)); CREATE TABLE old_codes () INHERITS (codes); INSERT INTO old_codes TABLE thrice;
SQL
$cluster->try($primary, "CREATE UNIQUE INDEX CONCURRENTLY failed_on_$_ ON $_ (a)") for qw(emptied widened old_codes);
for my $table (qw(indexed_later attached_later))
{
	$cluster->query($primary, "CREATE TABLE $table (a int) PARTITION BY LIST (a); CREATE TABLE ${table}_1 PARTITION OF $table DEFAULT");
	$cluster->try($primary, "INSERT INTO $table TABLE thrice; CREATE UNIQUE INDEX CONCURRENTLY ON ${table}_1 (a)");
	$cluster->query($primary, "DELETE FROM $table; CREATE UNIQUE INDEX CONCURRENTLY ON ${table}_1 (a)");
}
$cluster->query($secondary, "SELECT paxos_transfer_primary($secondary); DELETE FROM audit; DELETE FROM stale; DROP SERVER crm CASCADE; DROP TYPE span");
$cluster->query($secondary, 'DELETE FROM thrice; ALTER TABLE thrice ADD UNIQUE (a)');
is($cluster->try($primary, 'TABLE thrice')->{err}, '', "a former primary's invalid index gives up its name");
$cluster->query($secondary, 'TRUNCATE emptied');
is($cluster->query($primary, "SELECT count(*) FROM emptied; SELECT count(*) FROM pg_index WHERE indrelid = 'emptied'::regclass AND indisvalid"),
	"0\n0", '... does not become valid through TRUNCATE');
$cluster->query($secondary, 'ALTER TABLE widened ALTER a TYPE bigint; ALTER TABLE codes ALTER a TYPE text');
is($cluster->try($primary, 'TABLE codes')->{err}, '', "... and is not rebuilt when its column's type changes");
$cluster->query($secondary, <<'SQL');
CREATE UNIQUE INDEX ON indexed_later (a);
CREATE TABLE top_later (a int) PARTITION BY LIST (a); CREATE UNIQUE INDEX ON top_later (a);
ALTER TABLE top_later ATTACH PARTITION attached_later DEFAULT;
SQL
is($cluster->query($primary, "TABLE top_later; SELECT indisvalid FROM pg_index WHERE indrelid = '$_'::regclass"),
	't', "an invalid index of a partition does not invalidate that of $_") for qw(indexed_later attached_later);
$cluster->is_same_everywhere('after a switchover');

done_testing();
