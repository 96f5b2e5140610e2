# Review cases.  ZZ=regex selects cases by name.  Each has its own schema.  "try:" lines are expected to fail.
use strict;
use warnings;
use PaxosKV::Primary;
use Test::More;

my $c = PaxosKV::Primary->new(nodes => 2, conf => "fsync = off\n");
my (undef, @text) = split /^== (\w+)\n/m, do { local $/; <DATA> };
my (@cases, $first);
while (my ($name, $body) = splice @text, 0, 2)
{
	push @cases, [ $name, split /^-- next\n/m, $body ] if $name =~ ($ENV{ZZ} // '.');
}
END { diag 'FIRST COMPLAINT: ' . ($first // 'none') }
my $indexes = q{SELECT indexrelid::regclass::text FROM pg_index WHERE indisvalid AND indrelid::regclass::text ~ '^%s\.' ORDER BY 1};
my $keys = q{SELECT conrelid::regclass::text, conindid::regclass::text FROM pg_constraint WHERE contype = 'f' ORDER BY 1, 2};

sub settle
{
	my ($name) = @_;
	my $log = '';
	for my $id ($c->secondaries)
	{
		my $until = time + 90;
		until ($c->try($id, 'SELECT paxos_sync(); TABLE public.beat', timeout => 10)->{ok})
		{
			$log .= $c->new_complaints;
			if (time > $until) { $first //= $name; die "node $id is stuck after $name\n$log"; }
			sleep 1;
		}
	}
	is($log . $c->new_complaints, '', $name) or $first //= $name;
}

sub phase
{
	my ($n) = @_;
	for my $case (grep { $_->[$n] } @cases)
	{
		my ($p, $s) = ($c->primary, "z_$case->[0]");
		$c->query($p, "CREATE SCHEMA $s CREATE TABLE t (a int, v varchar(5)); INSERT INTO $s.t VALUES (1, 'x'), (1, 'y')") if $n == 1;
		for (split /\n/, $case->[$n])
		{
			my ($how, $sql) = /^(?:(try|secondary): )?(.*)/;
			$how //= '';
			settle("$s/$n so far") if $how eq 'secondary';
			my $r = $c->try($how eq 'secondary' ? ($c->secondaries)[0] : $p, "SET search_path = $s, public; $sql");
			diag "SQL FAILED in $s/$n: $r->{err}" if !$r->{ok} && $how ne 'try';
		}
		settle("$s/$n");
		next if $s !~ /invalid|pending/ || $n == 1;
		is($c->try($_, sprintf $indexes, $s)->{out}, $c->query($p, sprintf $indexes, $s), "$s/$n: valid indexes of node $_") for $c->secondaries;
	}
	eval { $c->is_same_everywhere("after phase $n"); 1 } or fail("phase $n: $@");
	settle("comparison $n");
}

sub switch_to { $c->query($_[0], "SELECT paxos_transfer_primary($_[0])"); settle("switchover to $_[0]"); }

$c->query($c->primary, 'CREATE TABLE beat ()');
phase(1);
switch_to($c->secondaries);
phase(2);
my $new = $c->join_node;
$c->query($new, 'SELECT paxos_sync()');
is($c->new_complaints($new), '', 'join');
is($c->query($new, $keys), $c->query($c->primary, $keys), "keys' indexes after a join");
phase(3);
my $restored = $c->is_restorable('at the end');
is($restored->new_complaints(1), '', 'restore');
is($restored->query(1, $keys), $c->query($c->primary, $keys), "keys' indexes after a restore");
# The likeliest failures come last, so that their snapshots hide nothing.
switch_to($new);
phase(4);
done_testing();

__DATA__
== invalid_truncate
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (a)
-- next
TRUNCATE t; INSERT INTO t VALUES (1), (1)
== invalid_refresh
CREATE MATERIALIZED VIEW m AS TABLE t
try: CREATE UNIQUE INDEX CONCURRENTLY i ON m (a)
-- next
REFRESH MATERIALIZED VIEW m
== invalid_rewrite
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (a)
-- next
ALTER TABLE t ALTER a TYPE bigint
== invalid_partition
CREATE TABLE p (LIKE t) PARTITION BY LIST (a); ALTER TABLE p ATTACH PARTITION t DEFAULT; UPDATE t SET v = 'x'
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (v)
-- next
ALTER TABLE p ALTER v TYPE text
== invalid_unlogged
ALTER TABLE t SET UNLOGGED
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (a)
-- next
SELECT 1
== invalid_drop_column
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (a)
ALTER TABLE t DROP a
== invalid_cascade
CREATE FUNCTION f(int) RETURNS int IMMUTABLE RETURN $1
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (f(a))
-- next
DROP FUNCTION f CASCADE
== invalid_parent
CREATE TABLE p (LIKE t) PARTITION BY LIST (a); ALTER TABLE p ATTACH PARTITION t DEFAULT; CREATE TABLE q PARTITION OF p FOR VALUES IN (2)
CREATE INDEX i ON ONLY p (v); CREATE INDEX j ON t (v); ALTER INDEX i ATTACH PARTITION j
-- next
-- next
DROP INDEX i
== pending
CREATE TABLE b WITH (fillfactor = 10) AS SELECT g, repeat('x', 800) AS x FROM generate_series(1, 1100) g
CREATE INDEX CONCURRENTLY i ON b (g); DROP INDEX CONCURRENTLY i
-- next
CREATE INDEX CONCURRENTLY i ON b (g); TRUNCATE b
== drop_list
CREATE INDEX "a\b.c" ON t (a); CREATE INDEX "select" ON t (v); DROP INDEX IF EXISTS nowhere.x, nothing, "a\b.c", "select", "select"
== reindexed
CREATE INDEX i ON t (v); CREATE INDEX j ON t (v); REINDEX INDEX CONCURRENTLY i
-- next
-- next
ALTER TABLE t ALTER v TYPE text; DROP INDEX i
== partition_indexes
CREATE TABLE p (LIKE t) PARTITION BY LIST (a); CREATE INDEX i ON p (v); CREATE INDEX j ON p (v); ALTER TABLE p ATTACH PARTITION t DEFAULT
-- next
-- next
ALTER TABLE p ALTER v TYPE text; DROP INDEX j
== vacuum_full
ALTER TABLE t ADD b varchar(9) DEFAULT pg_backend_pid()
secondary: VACUUM FULL t
ALTER TABLE t ALTER b TYPE text, ADD c int DEFAULT pg_backend_pid()
-- next
VACUUM FULL t; ALTER TABLE t DROP a
-- next
ALTER TABLE t DROP c, ADD c text DEFAULT version(), ADD IF NOT EXISTS b text DEFAULT 'no'
== zones
ALTER TABLE t ADD s timestamp DEFAULT now(); CREATE INDEX ON t (s); SET TIME ZONE 0; ALTER TABLE t ALTER s TYPE timestamptz
SET TIME ZONE 'Europe/London'; ALTER TABLE t ALTER s TYPE timestamp
== persistence
ALTER TABLE t SET UNLOGGED, ALTER v TYPE text USING v; ALTER TABLE t ADD b int DEFAULT pg_backend_pid(); ALTER TABLE t SET LOGGED, ADD c int DEFAULT 3
== one_partition_rewritten
CREATE TABLE p (LIKE t) PARTITION BY LIST (a); ALTER TABLE p ATTACH PARTITION t DEFAULT; CREATE UNLOGGED TABLE u PARTITION OF p FOR VALUES IN (2)
ALTER TABLE p ADD r regclass NOT NULL DEFAULT 't', ALTER v TYPE text USING v, ADD n int DEFAULT 2
== sent_in_transaction
BEGIN ISOLATION LEVEL REPEATABLE READ; UPDATE t SET a = 2; SAVEPOINT s; ALTER TABLE t ADD r regtype DEFAULT 'int'; ROLLBACK TO s; ALTER TABLE t ADD r regtype DEFAULT 'text'; DELETE FROM t WHERE v = 'x'; COMMIT
== domain_constraints
CREATE DOMAIN d AS int CONSTRAINT k CHECK (VALUE > 0); ALTER TABLE t ADD b d DEFAULT 1; ALTER DOMAIN d SET NOT NULL
-- next
-- next
BEGIN; ALTER DOMAIN d DROP CONSTRAINT k; ALTER DOMAIN d DROP NOT NULL; ALTER TABLE t ADD c d DEFAULT 2, ALTER a TYPE d; COMMIT
== typmods
ALTER TABLE t ADD b interval minute to second(1) DEFAULT '61:02.26', ADD c bit(3) DEFAULT 5::bit(3), ADD d numeric(4,-1) DEFAULT 55, ADD e char(3)[] DEFAULT '[0:1]={a,NULL}', ADD f float4 DEFAULT '-0', ADD g timetz(0) DEFAULT now(), ADD h "char" DEFAULT '', ADD i jsonpath DEFAULT '$.a ? (@ > 1e3)'
== composites
CREATE TYPE e AS ENUM ('a'); CREATE TYPE r AS (x int, e e, y text); ALTER TYPE r DROP ATTRIBUTE x
-- next
-- next
ALTER TABLE t ADD b r DEFAULT ROW('a', ''), ADD c r DEFAULT ROW(NULL, NULL), ADD d text DEFAULT repeat('x', 20000); ALTER TYPE e RENAME VALUE 'a' TO 'b'
== bounds
CREATE TABLE p (n numeric) PARTITION BY LIST (n); CREATE TABLE q PARTITION OF p FOR VALUES IN (1, 1.0, -1.5, 'NaN', NULL, 1e30, random())
CREATE TABLE b (b bool, c char(3), d bit(2), s timestamptz(0)) PARTITION BY RANGE (b, c COLLATE "C", d, s); CREATE TABLE b1 PARTITION OF b FOR VALUES FROM (false, 'a', '01', clock_timestamp()) TO (true, MAXVALUE, MAXVALUE, MAXVALUE)
-- next
-- next
ALTER TABLE p DETACH PARTITION q; ALTER TABLE p ATTACH PARTITION q DEFAULT
== schema_elements
CREATE SCHEMA z_inner CREATE TABLE p (s timestamptz) PARTITION BY RANGE (s) CREATE TABLE q PARTITION OF p FOR VALUES FROM (now()) TO (MAXVALUE)
== keys_partitioned
CREATE TABLE p (a int CONSTRAINT aa UNIQUE) PARTITION BY LIST (a); CREATE TABLE q PARTITION OF p DEFAULT; ALTER TABLE p ADD PRIMARY KEY (a)
CREATE TABLE f (a int REFERENCES p) PARTITION BY LIST (a); CREATE TABLE g PARTITION OF f DEFAULT
-- next
-- next
CREATE TABLE r PARTITION OF p FOR VALUES IN (1); ALTER TABLE p DROP CONSTRAINT aa
== keys_after_join
CREATE UNIQUE INDEX z ON t (v); ALTER TABLE t ADD UNIQUE (v)
-- next
-- next
CREATE TABLE f (v text REFERENCES t (v)); ALTER TABLE t ALTER v TYPE text; DROP INDEX z CASCADE
== keys_attached
ALTER TABLE t ADD CONSTRAINT aa UNIQUE (v); ALTER TABLE t ADD PRIMARY KEY (v); CREATE TABLE f (v text CONSTRAINT k REFERENCES t) PARTITION BY LIST (v)
CREATE TABLE g (v text CONSTRAINT k REFERENCES t (v)); ALTER TABLE f ATTACH PARTITION g DEFAULT
== invalid_name_reused
SELECT 1
-- next
-- next
try: CREATE UNIQUE INDEX CONCURRENTLY i ON t (a)
-- next
CREATE INDEX j ON t (a); ALTER INDEX j RENAME TO i
== domain_then_default
CREATE DOMAIN d AS int DEFAULT pg_backend_pid()
-- next
-- next
-- next
ALTER TABLE t ADD b d, ALTER b SET DEFAULT 0
== xml_newlines
SELECT 1
-- next
-- next
-- next
ALTER TABLE t ADD x xml DEFAULT (repeat(chr(10), 2) || '<a/>')::xml
== attribute_setting
CREATE DOMAIN d AS text DEFAULT current_setting('app.x'); CREATE TYPE r AS (a int); CREATE TABLE o OF r
-- next
-- next
-- next
SET app.x = 'a'; ALTER TYPE r ADD ATTRIBUTE b d CASCADE
== bound_null_element
CREATE TABLE p (a text[]) PARTITION BY LIST (a)
-- next
-- next
-- next
SET array_nulls = off; CREATE TABLE q PARTITION OF p FOR VALUES IN (ARRAY[NULL])
