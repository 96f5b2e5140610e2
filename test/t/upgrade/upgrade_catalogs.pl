# Version 0.4.0 gave types other OIDs on each node, and kept objects without a schema local.  An upgrade must not take that for a
# difference, unless rows depend on it, and a snapshot that changes the OIDs must not confuse open sessions.

use strict;
use warnings;

use PaxosKV::Primary;
use PaxosKV::Session;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => 'version 0.4.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Primary->new(nodes => 2, start => 0, replicate => 0);
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
}
$cluster->wait_until_formed;
$cluster->wait_for('primary mode', sub { $cluster->answer(1, "SELECT paxos_replicate('public')")->{ok} });

# Runs DDL with the given values of the OID counters of nodes 1 and 2.
sub with_oids
{
	my ($sql, @next) = @_;
	$cluster->query($_, qq{SELECT paxos_sync();
		DO \$\$BEGIN WHILE pg_nextoid('pg_am', 'oid', 'pg_am_oid_index') < $next[$_ - 1] - 1 LOOP END LOOP; END\$\$}) for 1, 2;
	return $cluster->query(1, $sql);
}

with_oids("CREATE TYPE size AS ENUM ('l')", 20000, 20000);
with_oids(join('', map { "ALTER TYPE size ADD VALUE $_;" } "'m' BEFORE 'l'", "'xs' BEFORE 'm'", "'s' BEFORE 'm'"), 20102, 20100);
with_oids("CREATE TYPE mood AS ENUM ('sad', 'calm', 'glad')", 20201, 20200);
$cluster->query(1, <<'SQL');
CREATE ROLE app LOGIN PASSWORD 'secret' IN ROLE pg_monitor; ALTER ROLE app SET work_mem = '5MB'; GRANT ALL ON SCHEMA public TO app;
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO app;
CREATE EXTENSION postgres_fdw;
CREATE TABLE t (id serial PRIMARY KEY, m mood DEFAULT 'calm', s size UNIQUE); INSERT INTO t (s) VALUES ('m'), ('xs');
ALTER TABLE t ADD at timestamptz DEFAULT now(), ADD r float8 DEFAULT random(), ADD n int GENERATED ALWAYS AS IDENTITY;
CREATE TABLE copied AS TABLE t; CREATE MATERIALIZED VIEW v AS TABLE t; CREATE INDEX CONCURRENTLY ON t (m); CLUSTER t USING t_pkey;
CREATE CAST (text AS mood) WITH INOUT;
CREATE FUNCTION on_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
SQL
$cluster->query($_, <<"SQL") for 1, 2;
SELECT paxos_sync();
CREATE EVENT TRIGGER on_ddl ON ddl_command_end EXECUTE FUNCTION on_ddl();
CREATE CAST (varchar AS uuid) WITH INOUT;
CREATE SERVER remote FOREIGN DATA WRAPPER postgres_fdw OPTIONS (dbname 'db$_'); CREATE USER MAPPING FOR app SERVER remote;
SQL

$cluster->restart_with(undef, 1, 2);
$cluster->wait_for('node 1 as the primary', sub { $cluster->answer(1, 'SELECT paxos_transfer_primary(1)')->{ok} });
for my $id (1, 2)
{
	$cluster->query(1, "ALTER TYPE mood ADD VALUE 'm$id'; CREATE DOMAIN d$id AS mood; ALTER TABLE t ADD c$id d$id; GRANT ALL ON ALL TABLES IN SCHEMA public TO app");
}
$cluster->query($_, 'SELECT paxos_sync(); ALTER EXTENSION paxoskv UPDATE') for 1, 2;
is($cluster->disagreements . $cluster->new_complaints, '', 'the upgrade raises no alarm');

my $session = PaxosKV::Session->new($cluster->node(2), 'postgres');
$session->run(60, "SELECT m FROM t ORDER BY m, s");
$cluster->expect(2, 'difference', like => qr/public\.h/);
$cluster->expect(2, 'snapshot');
$cluster->query(1, <<'SQL');
CREATE TABLE h (m mood) PARTITION BY HASH (m);
CREATE TABLE h0 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 0); CREATE TABLE h1 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO h SELECT unnest(enum_range(NULL::mood));
SQL
$cluster->wait_for('a snapshot', sub { $cluster->answer(2, 'SELECT count(*) FROM h')->{out} eq '5' });
is($cluster->query(2, 'SELECT count((SELECT 1 FROM h WHERE m = e)) FROM unnest(enum_range(NULL::mood)) AS e'), 5, 'rows are found in hash partitions');

sub in_session { my $answer = $session->run(60, $_[0]); return $answer->{out} . $answer->{err}; }

is(in_session("SELECT 'xs'::size < 'm'"), 't', 'an open session knows the order of the new labels');
is(in_session('SELECT DISTINCT ARRAY[m] FROM t'), '{calm}', "... and the operators of a type that has taken another's OID");
is($cluster->query(2, 'SET enable_sort = off; SELECT s FROM t ORDER BY s'), "xs\nm", 'the load has sorted its index by the new labels');
is($cluster->query(2, 'SELECT srvoptions, (SELECT count(*) FROM pg_user_mapping) FROM pg_foreign_server'),
	'{dbname=db2}|1', "the node's own server is left");
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxos_verify() WHERE agrees', 2, 'the nodes agree');

done_testing();
