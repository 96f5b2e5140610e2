# Only the primary applies the log (U24).  Whatever apply and the lease keeper hold in memory is therefore missing on a standby, and has to be
# rebuilt from the tables by each new primary.

use strict;
use warnings;

use PaxosKV::Moving qw(ask outcome);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PaxosKV::Physical->new;
$cluster->change(
	q{
	SELECT paxos_set_quota('small', max_keys => 2), paxos_grant('app', 'all', 'private', 'app/'), paxos_keep_history('h/', '1 day');
	SELECT paxos_put('secret', 's', 'private'), paxos_alter_node(2, zone => 'west')});

my $app = $cluster->wire(3);
my $first = ask($app, "SELECT paxos_put('h/k', 'one')");
my $increment = "SELECT paxos_increment('n', partition => 'small', request_id => 'once')";
ask($app, $_) for "SELECT paxos_put('h/k', 'two')", $increment, "SELECT paxos_put('full', '', 'small')";
my $token = ask($cluster->wire(2), "SELECT paxos_lock('report', '1 hour')");
ask($app, "SELECT paxos_lease_put($token, 'holder', 'app'), paxos_put('lasting', '', ttl => '1 hour')");

sub check_features
{
	my ($when) = @_;
	is(ask($app, "SELECT paxos_put('more', '', 'small')"), '53400', "$when: the quota is enforced");
	is(ask($app, "SELECT paxos_get('secret', 'private')") . ask($app, "SELECT paxos_put('secret', '', 'private')"), '42501' x 2, '... as are privileges');
	is(ask($app, "SELECT paxos_put('app/k', '', 'private') > 0"), 't', '... and grants');
	is(ask($app, "SELECT value FROM paxos_as_of($first, 'h/k')"), 'one', '... the history has the earlier version');
	is(ask($app, "SELECT kind || ' ' || value FROM paxos_watch($first, 'h/k')"), 'put two', '... a watch resumes');
	is(ask($app, $increment) . ask($app, "SELECT outcome FROM paxos_outcome('once')"), '1applied', '... the request ID is remembered');
	is(ask($app, "SELECT paxos_keep_alive($token) > '59 min' AND paxos_get('holder') = 'app'"), 't', '... the lock with a TTL is held');
	is(ask($app, "SELECT paxos_ttl('lasting') > '50 min'"), 't', '... and the key with a TTL is there');
	return;
}
check_features('at first');

# ---------------------------------------------------------------- a session that stays on a standby

sub on_standby { my ($sql) = @_; my $result = $cluster->try(3, "SET paxoskv.read_consistency = local; $sql"); return $result->{ok} ? $result->{out} : $result->{state}; }

my $zones = "SELECT zone, voters, survives_loss FROM paxoskv.zones WHERE zone = 'west'";
$cluster->is_everywhere($zones, 'west|1|t', 'standbys show the zones');
$cluster->change('SELECT paxos_alter_node(2, voter => false)');
$cluster->is_everywhere('SELECT count(*) FROM paxoskv.changes', 0, '... and do not take a replica for a pending change');
$cluster->change('SELECT paxos_alter_node(2, voter => true)');
my $adder = $cluster->client($cluster->primary);
$adder->send("SELECT paxos_add_node(9, '127.0.0.1:${\ PostgreSQL::Test::Cluster::get_free_port()}')");
$cluster->wait_for('the request', sub { $cluster->query($cluster->primary, 'SELECT count(*) FROM paxoskv.changes') });
$cluster->is_everywhere('SELECT node_id, wanted, state FROM paxoskv.changes', '9|t|absent', '... but show a change that was requested');
$cluster->change('SELECT paxos_remove_node(9)');
is(on_standby("SELECT value FROM paxos_as_of($first, 'h/k')"), 'one', 'a standby reads an earlier version');
is(on_standby("SELECT value FROM paxos_as_of_time(now(), 'h/k')"), 'two', '... also as of a time');
is(on_standby("SELECT value FROM paxos_as_of($first + 1000000, 'h/k')"), '55000', '... but leaves a revision that it lacks to the primary');
is(on_standby("SELECT paxos_sync() >= $token"), 't', '... tells which revision it has');
is(on_standby("SELECT value FROM paxos_watch(NULL, 'h/') WHERE kind = 'put'"), 'two', '... lists keys for a watch');
is(on_standby("SELECT kind FROM paxos_watch($_, 'h/', '0 s')"), '55000', "... but does not pretend to know the changes after revision $_") for 0, $first;
is(on_standby("SET ROLE app; SELECT count(*) FROM paxoskv.kv WHERE key = 'secret'"), 0, '... hides what a role may not read');
is(on_standby("SELECT value FROM paxos_log($first, 1)"), 'one', '... shows its log');
$cluster->comes_to_show(3, "SELECT paxos_trim() > $token", 't', '... and trims it');

# ---------------------------------------------------------------- a failover

my $holder = $cluster->wire(3);
my $lost_token = ask($holder, "SELECT paxos_lock('tied')");
ask($app, "SELECT paxos_put('h/brief', '', ttl => '5 s')");
$cluster->settle;

# The last write is in the log but in no standby's WAL, and the next primary is slow to apply it.  One session moves to its own node.
my $read = "SELECT value FROM paxoskv.data WHERE key = 'last'";
my @readers = map { $cluster->wire($_) } 2, 3;
$cluster->suspend_at($_, 'paxoskv apply worker') for 2, 3;
$cluster->hold_wal(1);
$cluster->put(1, 'last', 'written');
is(ask($_, $read), 'written', 'a plain query sees the last write') for @readers;
$cluster->kill(1);
my $primary = $cluster->primary(not => 1);
PaxosKV::Moving::post($_, "$read AND 'again' <> ''") for @readers;
$cluster->wait_for('both sessions to wait or to be done',
	sub { $cluster->query($primary, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND (wait_event_type = 'Extension' OR query ~ 'again')") >= 2 });
$cluster->resume($_) for 2, 3;
is(outcome($_), 'written', '... also when its session has moved') for @readers;

check_features('after a failover');
like(ask($holder, 'SELECT 1'), qr/^ended/, 'the session that held a lock without a TTL has ended');
cmp_ok(ask($app, "SELECT paxos_lock('tied', '1 s')"), '>', $lost_token, '... and the lock passes on');
$cluster->comes_to_show($primary, "SELECT string_agg(kind, ' ') FROM paxos_history('h/brief')", 'put expire', 'the new primary expires keys');
$cluster->query($primary, "SELECT paxos_revoke('app', 'all', 'private', 'app/'), paxos_keep_history('h/', '1 s')");
is(ask($app, "SELECT paxos_get('app/k', 'private')"), '42501', '... revokes privileges');
$cluster->comes_to_show($primary, "SELECT oldest_revision > $first FROM paxoskv.histories", 't', '... and trims the history');

# ---------------------------------------------------------------- preferences

$cluster->start(1);
$cluster->settle;
my ($preferred) = $cluster->standbys;
$cluster->transfer($primary);
$cluster->query($primary, "SELECT paxos_alter_node($preferred, preference => 1)");
$cluster->comes_to_show($preferred, 'SELECT pg_is_in_recovery()', 'f', 'a new preference ends the override of a transfer');
$cluster->settle;
$cluster->kill($preferred);
my $timeout_ms = $cluster->query($cluster->primary, "SELECT setting FROM pg_settings WHERE name = 'paxoskv.election_timeout'");
my $started = time;
$cluster->start($preferred);
$cluster->wait_for('the preferred node', sub { $cluster->primary == $preferred });
cmp_ok(time - $started, '>=', 10 * $timeout_ms / 1000, 'after a crash, the preferred node has to stay up for ten election timeouts');
$cluster->settle;

# ---------------------------------------------------------------- a move to another disk

my ($moved) = $cluster->standbys;
my $data = $cluster->node($moved)->data_dir;
$cluster->stop($moved);
system_or_bail('sh', '-c', 'mv "$1" "$1.old" && cp -a "$1.old" "$1"', 'sh', $data);
$cluster->node($moved)->launch;
$cluster->wait_for('the copy to be noticed', sub { $cluster->try($moved, 'SELECT detail FROM paxos_status()')->{out} =~ /is a copy/ });
$cluster->rejoins($moved);
is($cluster->try($moved, 'SELECT paxos_adopt_log()')->{err}, '', 'a standby adopts its copied log');
$cluster->settle;
is($cluster->rejoins($moved), '', '... and streams again with the data that it has');

done_testing();
