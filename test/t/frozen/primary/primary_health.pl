# paxos_health() in primary mode finds what would break a failover before there is one.

use strict;
use warnings;

use PaxosKV::Ctl;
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

sub has_obstacle
{
	my ($pattern) = @_;
	my $query = "SELECT obstacle FROM paxoskv.read_successors() WHERE node_id = $secondary";
	return ok(eval { $cluster->wait_for($pattern, sub { $cluster->query($witness, $query) =~ $pattern }) }, "... so it is no successor: $pattern");
}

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
	has_obstacle('relay') if $id == $secondary;
	rename "$file.good", $file or die "could not restore $file: $!";
	$node->reload;
	recovers();

	$cluster->query($id, 'ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()');
	reports("$verdict $id node .*read-only", "a node whose sessions are read-only: $verdict");
	has_obstacle('read-only') if $id == $secondary;
	$cluster->query($id, 'ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf()');
	recovers();
}

$cluster->query($secondary, "ALTER SYSTEM SET paxoskv.relay_roles = ''; SELECT pg_reload_conf()");
reports("degraded $secondary relay_roles", 'different relay roles');
$cluster->query($secondary, "ALTER SYSTEM SET paxoskv.relay_roles = 'other,app'; SELECT pg_reload_conf()");
recovers('... whose order does not matter');

$cluster->query($primary, 'GRANT pg_monitor TO app');
$cluster->query($witness, 'SELECT paxos_sync(); SET paxoskv.new_objects = local; CREATE ROLE other LOGIN');
reports("degraded $witness relay_roles .*\"other\" is local", 'a relayed role that is not replicated');
like((PaxosKV::Ctl->new($cluster, $witness)->run('-U', 'app', 'health'))[1], qr/is local/, 'paxosctl asks the node itself, even as a relayed role');
$cluster->query($primary, 'CREATE ROLE other LOGIN; GRANT USAGE ON SCHEMA public TO other');
recovers();

$cluster->node($secondary)->append_conf('postgresql.conf', "max_connections = 15\nsuperuser_reserved_connections = 10");
$cluster->stop($secondary);
$cluster->start($secondary);
my @sessions = map { $cluster->client($primary) } 1 .. 6;
$_->ask('SELECT') for @sessions;
reports("degraded $secondary connections .* the primary has", "a node that has no room for the primary's sessions");
undef @sessions;
$cluster->node($secondary)->append_conf('postgresql.conf', 'superuser_reserved_connections = 0');
$cluster->stop($secondary);
$cluster->start($secondary);
recovers();

my $ctl = PaxosKV::Ctl->new($cluster, $secondary);
my $last_backup = "SELECT FROM paxos_sync(); SET ROLE pg_monitor; SELECT backup_at BETWEEN pg_postmaster_start_time() AND now() FROM paxoskv.last_backup";
ok(!run_log([ $ctl->command('backup', '--fast', '-') ], '>', '/dev/full'), 'a backup that cannot be stored fails');
unlike($cluster->query($witness, $last_backup), qr/\w/, '... and does not count');
$cluster->query($primary, "SELECT paxos_archive_report('paxoskv:clone/4', 0, now())");
unlike($cluster->query($witness, $last_backup), qr/\w/, '... and neither does a clone');
$cluster->query($primary, "SELECT paxos_archive_drop('paxoskv:clone/4')");
$ctl->run('backup', '--fast', PostgreSQL::Test::Utils::tempdir() . '/backup');
like($cluster->query($witness, $last_backup), qr/t/, 'the other nodes know the time of a complete one');

my $reader = $cluster->patient_client($secondary);
$reader->ask($_) for 'BEGIN', 'TABLE t';
$cluster->as_app('ALTER TABLE t ADD b int');
reports("degraded $secondary replay .* blocked", 'blocked replay');
is($cluster->query($witness, "SELECT replay_lag_ms > 0 FROM paxoskv.read_successors() WHERE node_id = $secondary"), 't', '... with its lag');
$reader->ask('COMMIT');
recovers();

$cluster->freeze($secondary, $cluster->query($secondary, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv lease keeper'"));
$cluster->pause_replay($secondary);
$cluster->as_app('INSERT INTO t VALUES (1)');
reports("degraded $secondary replay Replay on node . is \\d+ s behind", 'lagging replay');
reports("degraded $secondary workers .* stuck", 'a stuck worker');
$cluster->resume($secondary);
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
has_obstacle('unique index');
$reader->ask('COMMIT');
recovers();

$cluster->expect([ $cluster->ids ], 'difference stall failed_snapshot');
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
reports('degraded successor', '... leaves no successor');
$cluster->resync($_, 't') for $cluster->secondaries;

$cluster->expect([ $cluster->ids ], 'stall', like => qr/division by zero/);
$cluster->as_app(<<"SQL");
CREATE TABLE fails (a int);
CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN \$1 / (current_setting('paxoskv.node_id') = '$primary')::int;
CREATE INDEX ON fails (f(a));
INSERT INTO fails VALUES (1);
SQL
reports("degraded $secondary replay .* (stopped|retrying)", 'replay that fails');
reports('degraded successor', '... on all secondaries');

$cluster->try($primary, "SET statement_timeout = '3s'; SELECT paxos_replace_node($secondary, 4, '127.0.0.1:1')");
has_obstacle('leaving');

$cluster->pause($primary);
like(health_of($cluster, $witness), qr/^unavailable/, 'a frozen primary is noticed by the very next call');
reports("unavailable $primary primary .* does not answer", '... and also once the log has a new leader');
$cluster->resume($primary);

done_testing();
