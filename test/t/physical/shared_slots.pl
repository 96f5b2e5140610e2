# A replication slot survives every change of the primary while its consumer is away, or else it is gone and the consumer is told (U53, U54).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PaxosKV::Wire;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "wal_level = logical\npaxoskv.primary_timeout = '3s'\npaxoskv.physical_slots = 'archive'\n");
my $has_failover_slots = $cluster->node(1)->pg_version >= 17;
my $shared = $has_failover_slots ? 'archive feed' : 'archive';
my $slots = q{SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_name <> 'paxoskv' AND NOT active};
my $findings = q{SELECT string_agg(problem, ' ') FROM paxos_health() WHERE "check" = 'slots' AND problem LIKE '%copy%'};

sub ctl { my ($status, $out, $err) = PaxosKV::Ctl->new($cluster)->run(qw(-d postgres), @_); return "$status $out$err"; }

sub set_on
{
	my ($id, $setting) = @_;
	$cluster->query($id, $_) for "ALTER SYSTEM $setting", 'SELECT pg_reload_conf()';
	return;
}

my $archive = PostgreSQL::Test::Utils::tempdir();

# Fetches the complete segments, as Barman would.
sub receive_wal
{
	my $primary = $cluster->change('INSERT INTO t VALUES (0); SELECT pg_switch_wal()');
	my $end = $cluster->query($primary, 'INSERT INTO t VALUES (0); SELECT pg_current_wal_flush_lsn() - 1');
	return run_log([ 'pg_receivewal', '-d', $cluster->node($primary)->connstr, qw(--slot archive --no-loop --no-sync -D), $archive, '-E', $end ]);
}

$cluster->comes_to_show($_, $slots, 'archive', "a listed physical slot exists on node $_") for 1 .. 3;
my $segment = "SELECT (restart_lsn - '0/0')::bigint >> 24 FROM pg_replication_slots WHERE slot_name = 'archive'";
my $first = $cluster->query(2, $segment);
ok(receive_wal() && receive_wal(), '... and can be used');
ok($cluster->wait_for('the copy', sub { $cluster->query(2, $segment) > $first }), 'a copy follows its original');

# ---------------------------------------------------------------- a node without a copy

$cluster->suspend_at(2, 'slot_copies');
if ($has_failover_slots)
{
	$cluster->change("CREATE TABLE orders (id int) WITH (autovacuum_enabled = off); SELECT pg_create_logical_replication_slot('feed', 'test_decoding', failover => true)");
	$cluster->change('INSERT INTO orders VALUES (1); ALTER TABLE orders ADD note text; VACUUM FULL pg_attribute; INSERT INTO orders VALUES (2)');
}
else
{
	set_on($_, "SET paxoskv.physical_slots = 'archive, feed'") for 1 .. 3;
	$shared = 'archive feed';
}
$cluster->comes_to_show(3, $slots, $shared, 'a new slot is copied although its consumer has never connected');
$cluster->comes_to_show(1, "SELECT ($findings) LIKE 'Node 2 has no usable copy%'", 't', 'health names the node that lacks it');
like($cluster->try(1, 'SELECT paxos_transfer_primary(2)')->{err}, qr/no usable copy/, 'a transfer to that node is refused');
$cluster->query(1, 'SELECT paxos_alter_node(2, preference => 1)');

# Enough WAL that the clones below do not bring the slots' segments along.
$cluster->change('INSERT INTO t VALUES (0); SELECT pg_switch_wal(); CHECKPOINT') for 1 .. 3;
my $oldest = $cluster->node(1)->data_dir . '/pg_wal/' . $cluster->query(1, "SELECT pg_walfile_name(restart_lsn + 1) FROM pg_replication_slots WHERE slot_name = 'archive'");
my $identity = join ' ', (stat $oldest)[ 1, 9 ];
is($cluster->diverge('INSERT INTO t VALUES (-1)'), 3, 'an election prefers the node that has it');
$cluster->query(3, 'SELECT paxos_alter_node(2, preference => 0)');
$cluster->start(1);
$cluster->wait_for_log(1, qr/has replaced the data directory/);
$cluster->resume(2);
$cluster->settle;
$cluster->comes_to_show($_, $slots, $shared, "node $_ gets its copies while the consumers are away") for 1, 2;
is(join(' ', (stat $oldest)[ 1, 9 ]), $identity, '... the clone with WAL that it has kept');
$cluster->comes_to_show(3, $findings, '', '... and health has no more to say');

# ---------------------------------------------------------------- planned changes

$cluster->query(3, "SELECT pg_create_logical_replication_slot('local', 'test_decoding')");
$cluster->transfer(1);
$cluster->settle;
$cluster->change('CREATE TYPE gone AS ENUM (); DROP TYPE gone; VACUUM pg_type');
is($cluster->query(3, "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'local'"),
	$cluster->node(1)->pg_version >= 16 ? 1 : 0,
	'a logical slot stays behind only where replay would invalidate it');
$cluster->try(3, "SELECT pg_drop_replication_slot('local')");

like(ctl(qw(settings set max_connections 15)), qr/^0 /, 'max_connections is lowered');
like(ctl('restart'), qr/^0 .*with the lower settings/s, '... by a restart without hot standby');
$cluster->transfer(1);
$cluster->settle;

# Node 1 has been cloned, so it had to fetch all that the slots need.
ok(receive_wal(), 'the physical consumer goes on from where it stopped');
if ($has_failover_slots)
{
	is( $cluster->query(1, "SELECT data FROM pg_logical_slot_get_changes('feed', NULL, NULL) WHERE data LIKE '%orders%'"),
		"table public.orders: INSERT: id[integer]:1\ntable public.orders: INSERT: id[integer]:2 note[text]:null",
		'the logical one gets all changes, with the catalogs of their time');
	like(ctl(qw(settings set sync_replication_slots on)), qr/^0 /, "PostgreSQL's own setting is accepted");
	set_on(1, "SET synchronized_standby_slots = 'db2'");
	$cluster->query(1, 'INSERT INTO orders VALUES (3)');
	like($cluster->query(1, "SELECT data FROM pg_logical_slot_get_changes('feed', NULL, NULL)"), qr/:3 /, 'synchronized_standby_slots stops no consumer');
	set_on(1, 'RESET synchronized_standby_slots');

	my $consumer = PaxosKV::Wire->new($cluster->node(1), replication => 'database');
	$consumer->send(PaxosKV::Wire::query('START_REPLICATION SLOT feed LOGICAL 0/0'));
	$consumer->await('W');
	$consumer->send(PaxosKV::Wire::message('d', pack 'a Q>4 x', 'r', (5 << 32) x 3, 0));
	$cluster->comes_to_show(1, "SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'feed'", '5/0', 'a consumer confirms a position in the future');
	sleep 1;
	undef $consumer;
	$cluster->wait_for('the slot to be free', sub { $cluster->try(1, "SELECT pg_drop_replication_slot('feed')")->{ok} });
	$cluster->transfer(2);
	is($cluster->query(2, $slots), 'archive', '... and its slot stays dropped through a switchover that follows at once');

	$cluster->settle;
	my ($writer, $creator) = map { $cluster->client(2) } 1, 2;
	$writer->send('BEGIN; INSERT INTO t VALUES (0); SELECT pg_sleep(2); COMMIT');
	$cluster->wait_for_sessions(2, "wait_event = 'PgSleep'", 1);
	$creator->send("SELECT pg_create_logical_replication_slot('late', 'test_decoding', failover => true)");
	$cluster->wait_for_sessions(2, "wait_event = 'transactionid'", 1);
	$cluster->transfer(1);
	is($cluster->query(1, $slots), 'archive late', 'a slot whose creation ends during a switchover survives that');
	$cluster->settle;
	$consumer = PaxosKV::Wire->new($cluster->node(1), replication => 'database');
	$consumer->ask(PaxosKV::Wire::query('ALTER_REPLICATION_SLOT late (FAILOVER false)'));
	$cluster->transfer(2);
	$cluster->settle;
	$cluster->comes_to_show(1, $slots, 'archive', 'a former copy that no longer fails over is dropped, as no user could do that');
	$cluster->transfer(1);
	$cluster->settle;
}

# ---------------------------------------------------------------- ending

set_on($_, "SET paxoskv.physical_slots = ''") for 1 .. 3;
$cluster->comes_to_show(2, $slots, '', 'the copies go when the primary no longer shares its slots');
like($cluster->query(1, $slots), qr/^archive/, '... but the original stays');
$cluster->query(2, "SELECT count(pg_create_physical_replication_slot('filler_' || n)) FROM generate_series(2, current_setting('max_replication_slots')::int) AS n");
set_on(1, "SET paxoskv.physical_slots = 'archive'");
$cluster->comes_to_show(1, "SELECT ($findings) LIKE 'Node 2 has no usable copy of the replication slot \"archive\"%'", 't', 'health names a slot that cannot be copied');
like($cluster->try(1, "ALTER SYSTEM SET paxoskv.physical_slots = 'a-b'")->{err}, qr/list of slot names/, 'an invalid name is refused');

done_testing();
