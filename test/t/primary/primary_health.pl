# paxos_health() in primary mode finds what would break a failover before there is one.

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.relay_roles = 'app, other'\npaxoskv.max_apply_delay = -1\n");
my $primary = $cluster->primary;
my ($secondary, $witness) = $cluster->secondaries;
$cluster->as_app('CREATE TABLE t (a int)');

sub reports { my ($pattern, $name) = @_; return comes_to_report($cluster, $witness, $pattern, $name); }
sub recovers { my ($name) = @_; return comes_to_be_healthy($cluster, $witness, $name); }

comes_to_be_healthy($cluster, $_, "node $_ finds a cluster that follows the guide healthy") for $cluster->ids;

for my $case ([ $secondary, 'degraded' ], [ $primary, 'unavailable' ])
{
	my ($id, $verdict) = @$case;
	my $node = $cluster->node($id);
	my $file = $node->data_dir . '/pg_hba.conf';
	rename $file, "$file.good" or die "could not rename $file: $!";
	append_to_file($file, "local all all trust\n");
	$node->reload;
	reports("$verdict $witness relay .* to node $id.*pg_hba", "a node that refuses the relay: $verdict");
	rename "$file.good", $file or die "could not restore $file: $!";
	$node->reload;
	recovers();
}

$cluster->query($secondary, "ALTER SYSTEM SET paxoskv.relay_roles = ''; SELECT pg_reload_conf()");
reports("degraded $secondary relay_roles", 'different relay roles');
$cluster->query($secondary, "ALTER SYSTEM SET paxoskv.relay_roles = 'other,app'; SELECT pg_reload_conf()");
recovers('... whose order does not matter');

my $reader = $cluster->patient_client($secondary);
$reader->ask($_) for 'BEGIN', 'TABLE t';
$cluster->as_app('ALTER TABLE t ADD b int');
reports("degraded $secondary replay .* blocked", 'blocked replay');
is($cluster->query($witness, "SELECT replay_lag_ms > 0 FROM paxoskv.read_successors() WHERE node_id = $secondary"), 't', '... with its lag');
$reader->ask('COMMIT');
recovers();

my @workers = split /\n/,
  $cluster->query($secondary, "SELECT pid FROM pg_stat_activity WHERE backend_type IN ('paxoskv replay worker', 'paxoskv lease keeper')");
kill 'STOP', @workers;
$cluster->as_app('INSERT INTO t VALUES (1)');
reports("degraded $secondary replay Replay on node . is \\d+ s behind", 'lagging replay');
reports("degraded $secondary workers .* stuck", 'a stuck worker');
kill 'CONT', @workers;
recovers();

$cluster->as_app(<<"SQL");
CREATE TABLE slow (a int);
CREATE FUNCTION slowly(int) RETURNS int IMMUTABLE LANGUAGE sql
	AS \$\$ SELECT \$1 FROM pg_sleep(0.2 * (current_setting('paxoskv.node_id') = '$secondary')::int) \$\$;
CREATE INDEX ON slow (slowly(a));
SQL
$cluster->stop($secondary);
$cluster->as_app("INSERT INTO slow VALUES (1);\n" x 60);
$cluster->start($secondary);
reports("degraded $secondary replay .* to catch up", 'the backlog of a node that has just restarted');
recovers();

# The table has enough pages for its index to be built beside replay, and that build waits for the reader's snapshot.
$cluster->as_app(<<'SQL');
CREATE TABLE large (a int, b char(800)) WITH (fillfactor = 10);
INSERT INTO large SELECT n, '' FROM generate_series(1, 1200) AS n;
SQL
$reader = $cluster->patient_client($secondary);
$reader->ask($_) for 'SELECT paxos_sync()', 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1';
$cluster->as_app('CREATE UNIQUE INDEX CONCURRENTLY ON large (a)');
$cluster->wait_for('the index builder',
	sub { $cluster->query($secondary, "SELECT count(*) FROM pg_stat_progress_create_index WHERE phase = 'waiting for old snapshots'") });
reports("degraded $secondary replay .* behind", 'a node that cannot take over until it has built a unique index');
$reader->ask('COMMIT');
recovers();

# This bypasses the capture, so that only the primary has the row.
$cluster->query($primary, <<'SQL');
BEGIN;
SET paxoskv.new_objects = local;
UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 't'::regclass;
UPDATE pg_class SET relnamespace = 'information_schema'::regnamespace WHERE oid = 't'::regclass;
INSERT INTO information_schema.t VALUES (99);
COMMIT AND CHAIN;
UPDATE pg_class SET relnamespace = 'public'::regnamespace WHERE oid = 'information_schema.t'::regclass;
UPDATE pg_trigger SET tgenabled = 'A' WHERE tgrelid = 't'::regclass;
COMMIT;
SELECT FROM paxos_verify();
SQL
reports('degraded copies', 'a primary that differs from the majority');

$cluster->as_app(<<"SQL");
CREATE TABLE fails (a int);
CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN \$1 / (current_setting('paxoskv.node_id') = '$primary')::int;
CREATE INDEX ON fails (f(a));
INSERT INTO fails VALUES (1);
SQL
reports("degraded $secondary replay .* (stopped|retrying)", 'replay that fails');
reports('degraded successor', '... on all secondaries');

$cluster->pause($primary);
like(health_of($cluster, $witness), qr/^unavailable/, 'a frozen primary is noticed by the very next call');
reports("unavailable $primary primary .* does not answer", '... and also once the log has a new leader');
$cluster->resume($primary);

done_testing();
