# Situations in which other systems have lost a commit, a primary or a standby.  Each must end with all rows on all nodes, and without a clone.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PaxosKV::Wire ();
use PostgreSQL::Test::Utils;
use Test::More;

my $outage = PostgreSQL::Test::Utils::tempdir() . '/archive_is_down';
my $cluster = PaxosKV::Physical->new(database => 'shop', conf => <<SETTINGS);
paxoskv.primary_timeout = '4s'
max_prepared_transactions = 5
wal_level = logical
archive_mode = on
archive_command = 'while test -e "$outage"; do sleep 0.1; done'
SETTINGS

# Acknowledged rows have the value 1, and all others 0.
my ($rows, $kept, $lost) = (0, map { "INSERT INTO t VALUES ($_)" } 1, 0);

sub insert { $cluster->query($cluster->primary, $kept); return ++$rows; }
sub superuser { my ($id, %settings) = @_; return PaxosKV::Wire->new($cluster->node($id), database => 'shop', %settings); }

# Starts these nodes first.
sub recovers
{
	my ($what, @ids) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->start(@ids);
	insert();
	$cluster->is_everywhere('SELECT count(*), sum(n) FROM t', "$rows|$rows", "the cluster recovers from $what");
	unlike(join(' ', map { $cluster->rejoins($_, unless_diverged => 1) } $cluster->ids), qr/clone|discard/, '... without a needless clone');
	return;
}

# As diverge(), but this writes nothing before the fork, and connects to no other node.
sub crash_with_commit
{
	my ($primary) = @_;
	my $client = $cluster->client($primary);
	$cluster->hold_wal($primary);
	$client->send($lost);
	$cluster->wait_for_commits($primary, 1);
	return $cluster->kill($primary);
}

# Opens connections until the node refuses one, and returns them.
sub use_up
{
	my @wires;
	do { push @wires, superuser(@_) } while $wires[-1]->login->{state} eq '00000';
	return @wires[ 0 .. $#wires - 1 ];
}

# The primary cannot finish its shutdown until that function has been called.
sub outlasts_shutdown
{
	my ($what, $old, $release) = @_;
	insert();
	$cluster->signal($old, 'INT', ($cluster->node($old)->pid_file)[0]);
	$cluster->query($cluster->primary(not => $old), $kept);
	$rows++;
	ok($cluster->is_up($old), "another primary commits while $what holds up the shutdown");
	$release->();
	$cluster->node($old)->stop('fast', fail_ok => 1);
	return recovers($what, $old);
}

# A server with archiving and a prepared transaction crashes, and is promoted after its restart (pgsql-hackers, Markwort, 2023-06-16).
$cluster->query($cluster->primary, "BEGIN; LOCK t; $kept; SAVEPOINT s; $kept; PREPARE TRANSACTION 'p'");
$cluster->kill($_) for $cluster->ids;
$cluster->start($cluster->ids);
$cluster->query($cluster->primary, "COMMIT PREPARED 'p'");
$rows += 2;
recovers('a crash of all nodes with a prepared transaction');

# The primary is shut down while its archive_command hangs (Patroni #1905).
my $old = $cluster->settle;
append_to_file($outage, '');
$cluster->query($old, 'SELECT pg_switch_wal()');
outlasts_shutdown('a hanging archive_command', $old, sub { unlink $outage });

# The primary is shut down while a client of logical replication confirms nothing (Patroni #3522).
$old = $cluster->change('CREATE PUBLICATION feed FOR TABLE t');
my $consumer = superuser($old, replication => 'database', wal_sender_timeout => 0);
is(ask($consumer, 'CREATE_REPLICATION_SLOT feed LOGICAL pgoutput'), 'feed', 'a client creates a slot');
$consumer->send(PaxosKV::Wire::query("START_REPLICATION SLOT feed LOGICAL 0/0 (proto_version '1', publication_names 'feed')"));
$consumer->await('W');
# The sender would exit by itself if a checkpoint happened to write WAL after the standbys had left, so it is suspended while it is idle.
my $sender;
$cluster->wait_for('an idle sender', sub { $sender = $cluster->query($old, "SELECT pid FROM pg_stat_activity JOIN pg_replication_slots
	ON pid = active_pid WHERE slot_name = 'feed' AND wait_event ILIKE 'WalSenderWaitForWal'") });
$cluster->signal($old, 'STOP', $sender);
outlasts_shutdown('a silent consumer', $old, sub { undef $consumer; $cluster->signal($old, 'CONT', $sender) });

# A standby is promoted right after a WAL switch, so the timelines fork between two segments (PostgreSQL commit fb886c153b).
$old = $cluster->settle;
$cluster->suspend_worker($old, 'apply worker');
insert();
$cluster->query($old, 'SELECT pg_switch_wal()');
my $boundary = $cluster->query($old, 'SELECT pg_current_wal_flush_lsn()');
$cluster->wait_for('the switch', sub { $cluster->query($old, "SELECT bool_and(flush_lsn >= '$boundary') FROM pg_stat_replication") eq 't' });
crash_with_commit($old);
$cluster->disarm($old);
insert();
recovers('a fork at the end of a segment', $old);

# A node rejoins after several promotions, none of which has finished its checkpoint (Patroni #2073).
$old = $cluster->change('CREATE TABLE dirty_pages AS SELECT generate_series(1, 100000) AS n');
my $next = $cluster->diverge($lost);
$cluster->kill($next);
$cluster->start($next);
insert();
recovers('two failovers without a checkpoint', $old);

# A primary drops a table and crashes before its first checkpoint.  Its predecessor has changed that table without full-page images, as any
# primary does that is promoted during a restartpoint, so replay meets missing pages.
$cluster->change('CHECKPOINT');
my @successors = $cluster->standbys;
$cluster->query($_, 'CHECKPOINT') for @successors;
$cluster->change('CREATE TABLE short_lived AS SELECT generate_series(1, 1000) AS n; CHECKPOINT');
$cluster->query($successors[1], 'CHECKPOINT');
my @checkpointers = map { $cluster->query($_, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'") } @successors;
$cluster->freeze_asleep($successors[$_], $checkpointers[$_]) for 0, 1;
$cluster->transfer($successors[0]);
$cluster->change('UPDATE short_lived SET n = 0');
$cluster->resume($successors[0]);
$cluster->transfer($successors[1]);
is($cluster->change('DROP TABLE short_lived'), $successors[1], 'a primary without a checkpoint drops a table');
$cluster->kill($successors[1]);
recovers('its crash', $successors[1]);

# A database is dropped between the promotion and the former primary's return, and each side of the fork creates another.
$old = $cluster->change('CREATE DATABASE dropped');
$cluster->query($cluster->diverge('CREATE DATABASE lost'), 'DROP DATABASE dropped; CREATE DATABASE added');
recovers('databases that differ after the fork', $old);
$cluster->is_everywhere("SELECT datname FROM pg_database WHERE datname !~ 'postgres|shop|template'", 'added', '... and has the right ones', database => 'added');

# The source of a clone has a tiny statement_timeout (Patroni #1155), and read-only transactions by default.
$old = $cluster->settle;
my $admin = superuser($cluster->diverge($lost));
is(ask($admin, "ALTER DATABASE postgres SET $_"), 'ALTER DATABASE', "the database has $_") for 'statement_timeout = 1', 'default_transaction_read_only = on';
$cluster->node($old)->launch;
$cluster->wait_for_log($old, qr/paxoskv has \w+ the data directory/);
ask($admin, 'ALTER DATABASE postgres RESET ALL');
recovers('a clone under those settings');

# Standbys restart during a transaction with over 64 subtransactions, and so never allow reads (pgsql-hackers, Blewitt, February 2026).
$old = $cluster->settle;
my $nested = superuser($old);
ask($nested, 'BEGIN; ' . "SAVEPOINT s; $lost; " x 100);
$cluster->change('CHECKPOINT');
for my $id ($cluster->standbys)
{
	$cluster->query($id, 'CHECKPOINT');
	$cluster->stop($id);
	$cluster->node($id)->launch;
	$cluster->wait_for("node $id to start", sub { $cluster->is_up($id) });
	$cluster->settle;
	like($cluster->try($id, 'SELECT 1')->{err}, qr/not yet accepting connections/, "node $id streams, but has no snapshot");
}
insert();
$cluster->kill($old);
$cluster->query($cluster->primary(not => $old), 'CHECKPOINT');
recovers('a failover to such a standby', $old);

# Other clients take all the WAL senders that they can get (Stolon #351) while the primary's standbys are disconnected.
$old = $cluster->settle;
my @standbys = $cluster->standbys;
my @clients;
$cluster->pause($_) for @standbys;
$cluster->query($old, 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication');
my $n_senders = $cluster->query($old, 'SHOW max_wal_senders');
$cluster->wait_for('all senders to be taken', sub { push(@clients, use_up($old, replication => 'true')) == $n_senders - 2 });
$cluster->resume($_) for @standbys;
recovers('a primary without a free WAL sender');

# The standbys have no free connection when one of them is promoted (repmgr #711), nor when the former primary has to clone.
$old = $cluster->settle;
my %sessions = map { $_ => [ use_up($_) ] } $cluster->standbys;
crash_with_commit($old);
$next = $cluster->wait_for('a promotion', sub { (grep { ask($sessions{$_}[0], 'SELECT pg_is_in_recovery()') eq 'f' } keys %sessions)[0] });
is(ask($sessions{$next}[0], $kept), 'INSERT 0 1', 'a standby without a free connection is promoted, and commits');
$rows++;
push @{ $sessions{$next} }, use_up($next);
$cluster->node($old)->launch;
ok($cluster->wait_for_log($old, qr/could not copy from the primary/), '... and the former primary has to wait');
%sessions = ();
$cluster->wait_for_log($old, qr/paxoskv has \w+ the data directory/);
recovers('a lack of connections');

done_testing();
