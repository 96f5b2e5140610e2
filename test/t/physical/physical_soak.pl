# Expiring keys, a history, locks, streaming watches, fresh reads and an application with migrations, on a cluster that "paxosctl init --physical"
# and "join" have made, with default settings.  Meanwhile nodes fail, one is replaced, the shared configuration changes, and pgBackRest archives
# the WAL.  A restore of the first backup must equal the cluster.
#
# PAXOSKV_TEST_SECONDS sets the duration.  A former primary restarts, which would hide a leak of memory.  So the primary changes only in the first
# half of the run, and in the second half, only one standby fails.

use strict;
use warnings;

use List::Util qw(max min sum0);
use PaxosKV::Physical;
use PaxosKV::Repository;
use PaxosKV::Session;
use PaxosKV::Setup;
use PaxosKV::Soak qw(private_kb succeed);
use PaxosKV::Wire qw(query);
use PaxosKV::Workload;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep time);

my $seconds = $ENV{PAXOSKV_TEST_SECONDS} or plan skip_all => 'set PAXOSKV_TEST_SECONDS';

@PhysicalSetup::ISA = qw(PaxosKV::Physical PaxosKV::Setup);
my $cluster = bless PaxosKV::Setup->new(physical => 1), 'PhysicalSetup';
my $repository = PaxosKV::Repository->new;
my $workload = PaxosKV::Workload->new($cluster,
	key => sub { "SELECT paxos_increment('counters/$_[0]') WHERE paxos_put('expiring/' || gen_random_uuid(), 'x', ttl => '5 s') > 0" });
my $soak = PaxosKV::Soak->new($cluster, $workload);

# ---------------------------------------------------------------- observers

# The observers run in the workload's clients, so each client has its own copy of these.
my ($reader, $stream, $seen, $streamed);

sub any_node { return $cluster->node(1 + int rand 3); }

sub standby_has_commit
{
	my ($client, $count) = @_;
	local $ENV{PGUSER} = 'reader';
	for (my $end = time + $cluster->patience; time < $end; sleep 0.05)
	{
		$reader //= PaxosKV::Session->new(any_node(), 'postgres');
		my $result = $reader->run($cluster->patience, "SELECT coalesce(max(n), 0) FROM counters WHERE client = '$client' HAVING pg_is_in_recovery()");
		return $result->{out} >= $count if $result->{ok} && $result->{out} ne '';
		undef $reader;
	}
	return 0;
}

sub open_stream
{
	my ($client) = @_;
	my $wire = eval { PaxosKV::Wire->new(any_node(), user => 'app', 'paxoskv.commit_timeout' => undef) } or return;
	$wire->send(query('COPY (SELECT kind, value, seen FROM paxos_watch_stream(' . ($seen // 'NULL') . ", '{counters/$client}')) TO STDOUT"));
	return $wire;
}

# A stream must deliver each value of the client's counter once and in order, unless it starts over.
sub stream_delivers
{
	my ($client, $count) = @_;
	my $end = time + $cluster->patience;
	while (($streamed // 0) < $count)
	{
		return 0 if time > $end;
		my ($type, $body) = ($stream //= open_stream($client)) ? $stream->read_message($end) : ();
		if (!$type || $type eq 'Z')
		{
			undef $stream;
			sleep 0.05;
		}
		next if ($type // '') ne 'd';
		(my $kind, my $value, $seen) = map { $_ eq '\N' ? undef : $_ } split ' ', $body;
		undef $streamed if $kind eq 'clear';
		next if $kind ne 'put';
		return 0 if defined $streamed && $value != $streamed + 1;
		$streamed = $value;
	}
	return 1;
}

$workload->observe(table => \&standby_has_commit);
$workload->observe(key => \&stream_delivers);

# ---------------------------------------------------------------- measures

sub kb_of { my ($directory) = @_; return sum0(map { (run_command([ 'du', '-sk', $cluster->node($_)->data_dir . "/$directory" ]))[0] =~ /^(\d+)/ } 1 .. 3); }

# An empty result would hide a backlog, so this fails unless the query finds a row.
sub age_of
{
	my ($query) = @_;
	return $cluster->wait_for($query, sub { $cluster->query($cluster->primary, "SELECT ceil(extract(epoch FROM now() - ($query)))") });
}

# The numbers of keys and versions follow the rate of writes, and so the machine's speed.  Their ages show whether deletion keeps up.
sub measure_disks
{
	return ((map { ("kB in $_" => kb_of($_)) } qw(base pg_wal paxoskv)),
		'seconds of the oldest expiring key' => age_of("SELECT min(written_at) FROM paxoskv.kv WHERE key LIKE 'expiring/%'"),
		'seconds of the oldest version' => age_of("SELECT min(changed_at) FROM paxos_history(prefix => 'counters/')"));
}

sub measure_sessions
{
	my @pids = map { split /\n/, $cluster->query($_, "SELECT pid FROM pg_stat_activity WHERE usename IN ('app', 'reader')") } @_;
	return ('private kB of the largest session' => max(0, map { private_kb($_) } @pids));
}

# Only the primary has the exact position of a sequence, because the WAL reserves values in advance.
sub contents
{
	my ($id) = @_;
	my ($dump, $errors) = run_command([ 'pg_dump', '--schema=public', $cluster->node($id)->connstr('postgres') ]);
	die "pg_dump failed on node $id: $errors" if $errors ne '';
	return $dump =~ s/^(\\(un)?restrict |SELECT pg_catalog\.setval\().*//mgr;
}

sub keys_and_history
{
	return $cluster->query($cluster->primary,
		"SELECT key, value FROM paxos_prefix(''); SELECT key, revision, kind, value FROM paxos_history(prefix => 'counters/')");
}

# ---------------------------------------------------------------- the run

$cluster->plain_server(1, "listen_addresses = '127.0.0.1'", 'archive_mode = on', "archive_timeout = '1min'",
	"archive_command = '" . $repository->archive_command . "'");
$repository->run($cluster->node(1), 'stanza-create');
succeed($cluster->set_up(1, 'init', '--physical', '--yes'));
for my $id (2, 3)
{
	$cluster->plain_server($id);
	succeed($cluster->set_up($id, 'join', '--yes'));
}
$cluster->query(1, "CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app; SELECT paxos_keep_history('counters/', '1 min')");
$cluster->query(1, 'CREATE ROLE reader LOGIN IN ROLE app; ALTER ROLE reader SET paxoskv.standby_reads = fresh');
$repository->run($cluster->node(1), 'backup', '--start-fast');
$soak->fill_log($seconds / 2);
$workload->start;

# pg_wal grows and shrinks by whole segments, on each of three nodes.  A failover delays expiry by a few seconds.
my %steps = ('kB in pg_wal' => 3 * 2 * 16384, 'seconds of the oldest expiring key' => 5);

sub configure { my (@words) = @_; return succeed($cluster->ctl($cluster->primary, @words)); }

sub change_setting_and_rule
{
	my $value = (4097 + int rand 1023) . 'kB';
	configure(qw(rules add), 'host all all 192.0.2.0/24 reject', 1);
	configure(qw(settings set work_mem), $value);
	configure(qw(rules remove 1));
	for my $id ($cluster->ids)
	{
		$cluster->wait_for("work_mem on node $id", sub { $cluster->query($id, 'SHOW work_mem') eq $value });
	}
	return;
}

# Each reload makes PostgreSQL's autovacuum launcher begin its interval of a minute again.  A random series of reloads would keep autovacuum
# away for several minutes, and the tables would keep the size that they had reached by then.
sub change_and_await_autovacuum
{
	change_setting_and_rule();
	return sleep min(70, $seconds / 40);
}

sub change_with_restart
{
	configure(qw(settings set max_connections), 100 + int rand 20);
	return configure('restart');
}

sub faults_of
{
	my ($victim) = @_;
	return (
		kill => sub { $soak->while_away($victim->(), 'kill', 'start') },
		restart => sub { $soak->while_away($victim->(), 'stop', 'start') },
		pause => sub { $soak->while_away($victim->(), 'pause', 'resume') },
		configuration => \&change_setting_and_rule,
		migration => sub { $workload->migrate });
}

# PostgreSQL's counts of dead rows start at zero on a new primary, and few of these primaries last as long as autovacuum_naptime.  So this half
# runs VACUUM after each event, and only the second one relies on autovacuum.
diag 'the primary changes';
$soak->run($seconds / 2,
	events => { faults_of(sub { 1 + int rand 3 }), switchover => sub { $soak->switch_over }, 'rolling restart' => \&change_with_restart },
	midway => sub { $soak->replace_node_3 },
	measure => sub {
		$cluster->wait_for('VACUUM', sub { $cluster->try($cluster->primary, 'VACUUM')->{ok} });
		return measure_disks();
	},
	steps => \%steps);

$soak->fill_log($seconds / 2);
my $primary = $cluster->settle;
my ($victim, $bystander) = $cluster->standbys;
diag "node $primary stays the primary";
$soak->run($seconds / 2,
	events => { faults_of(sub { $victim }), configuration => \&change_and_await_autovacuum },
	measure => sub {
		return (measure_disks(), measure_sessions($primary, $bystander), (map { $soak->measure_workers($_) } $primary, $bystander),
			term => $cluster->status($primary, 'term'));
	},
	steps => { %steps, term => 0 });
$workload->stop_and_check;

$cluster->query($cluster->primary, "SELECT paxos_keep_history('counters/', '1 day')");
$cluster->comes_to_show($cluster->primary, "SELECT string_agg(key, ' ' ORDER BY key) FROM paxos_prefix('')", 'counters/key1 counters/key2',
	'all keys with a TTL have expired');
$primary = $cluster->settle;
my ($tables, $keys) = (contents($primary), keys_and_history());
is(PaxosKV::Cluster::first_difference(contents($_), $tables), '', "node $_ equals the primary") for $cluster->standbys;

$repository->archive_all($cluster->node($primary));
$cluster->kill($_) for 1 .. 3;
$repository->restore($cluster->node(1));
succeed($cluster->set_up(1, 'init', '--physical', '--yes'));
is(PaxosKV::Cluster::first_difference(contents(1) . keys_and_history(), $tables . $keys), '', 'a restore of the archive equals the cluster');
command_ok([ 'pg_amcheck', '--install-missing', '--heapallindexed', $cluster->node(1)->connstr('postgres') ], '... and is not corrupt');

done_testing();
