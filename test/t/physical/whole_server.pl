# Physical mode replicates everything that a server has, relays the sessions of all databases, and takes a former primary back by a clone.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(node_conf => { 1 => 'max_prepared_transactions = 5' });
my $app = 'user=app password=apple';
is($cluster->login($_, $app), 'app on 1', "node $_ runs an ordinary role's session on the primary") for $cluster->ids;
is($cluster->status($_, 'primary_id, term, replay_error'), '1|2|', "node $_ names the primary") for $cluster->ids;

# ---------------------------------------------------------------- what logical replication cannot carry

is($cluster->login(2, $app, q{CREATE DATABASE "it's" ENCODING 'LATIN1' TEMPLATE template0}), '', 'a standby relays CREATE DATABASE');
my $other = "$app dbname='it\\'s'";
is( $cluster->login(
		3, $other, q{
		CREATE TABLE u AS SELECT lo_from_bytea(0, 'large') AS object;
		BEGIN; INSERT INTO u VALUES (NULL); PREPARE TRANSACTION 'later'}),
	'', '... and another one a session in that database, at once');
my $facts = q{SELECT xmin, ctid, tableoid, encode(lo_get(object), 'escape') FROM u WHERE object IS NOT NULL};
my $before = $cluster->login(1, $other, $facts);
like($before, qr/\|large$/, 'the large object can be read');
like($cluster->login(2, 'user=app password=wrong'), qr/password authentication failed/, 'a standby refuses a wrong password as the primary would');
like($cluster->login(2, "$app dbname=none"), qr/database "none" does not exist/, '... and a database that does not exist');

# ---------------------------------------------------------------- keys

my ($writer, $watcher) = map { $cluster->wire($_) } 2, 3;
my $revision = ask($writer, "SELECT paxos_put('k', 'one')");
is(ask($watcher, "SELECT paxos_get('k')"), 'one', 'keys work through standbys');
$cluster->is_everywhere("SELECT paxos_get('k', consistency => 'local')", 'one', '... which can also read them locally');
is($cluster->query(2, "SELECT paxos_get('k')"), 'one', 'a session that stays there can read them');
like($cluster->try(2, "SELECT * FROM paxos_history('k')")->{err}, qr/not relayed to the primary/, '... but not their histories');

# ---------------------------------------------------------------- a switchover

my ($direct, $relayed) = map { $cluster->wire($_) } 1, 3;
ask($_, "SET work_mem = '9MB'; PREPARE p AS INSERT INTO t VALUES (1)") for $direct, $relayed;
# This session writes WAL when it ends, which is after the successor has taken over.
ask($direct, 'CREATE TEMPORARY TABLE scratch ()');
my $postmaster = ($cluster->node(1)->pid_file)[0];
is($cluster->query(3, 'SELECT paxos_transfer_primary(2)'), 3, 'a standby can ask for a transfer, and gets the new term');
is(ask($relayed, "EXECUTE p; SELECT current_setting('work_mem') || ' on ' || current_setting('paxoskv.node_id')"),
	'9MB on 2', 'a relayed session moves with its state');
like(ask($direct, 'SELECT 1'), qr/^ended 57P01/, "the former primary's own connection ends");
$cluster->settle;
is(($cluster->node(1)->pid_file)[0], $postmaster, 'that server has restarted under the same process ID');
is($cluster->rejoins(1), '', '... and needs no clone');
is($cluster->query(2, 'SELECT timeline_id FROM pg_control_checkpoint() UNION SELECT 3 ORDER BY 1 DESC LIMIT 1'), 3, 'the term is the timeline');

# ---------------------------------------------------------------- a failover

my $primary = $cluster->diverge('INSERT INTO t VALUES (-1)');
is(ask($relayed, 'EXECUTE p'), 'INSERT 0 1', 'the session also survives a crash');
is($cluster->login(3, $other, "COMMIT PREPARED 'later'; SELECT count(*) FROM u"), 2, 'a prepared transaction survives');
is($cluster->login(3, $other, $facts), $before, '... as do xmin, ctid, OIDs and the large object');
cmp_ok(ask($watcher, "SELECT paxos_cas('k', 'one', 'two')::int + (SELECT revision FROM paxos_get_row('k'))"), '>', $revision, '... and the keys');
$cluster->query($primary, "ALTER DATABASE postgres SET role = app");
$cluster->start(2);
$cluster->wait_for_log(2, qr/paxoskv has \w+ the data directory/);
$cluster->query($primary, 'SET ROLE NONE; ALTER DATABASE postgres RESET role');
$cluster->is_everywhere('SELECT sum(n) FROM t', 2, 'the commit that no other node had is gone everywhere');
is($cluster->rejoins(2), 'clone', "... after a clone, which the database's settings do not affect");
is($cluster->query(2, 'SHOW paxoskv.node_id'), 2, '... which has kept the configuration');

# ---------------------------------------------------------------- refusals

my ($standby) = $cluster->standbys;
is($cluster->try($standby, 'SELECT pg_advisory_lock(1)')->{state}, '25006', 'a standby refuses advisory locks');
like($cluster->try($standby, 'SELECT pg_promote(false)')->{err}, qr/0A000.*HINT: .*transfer-primary/s, 'pg_promote() fails, with a hint');
my $standby_data = $cluster->node($standby)->data_dir;
like((run_command([ 'pg_ctl', 'promote', '--no-wait', '-D', $standby_data ]))[1], qr/could not create promote signal file/, 'pg_ctl promote fails');
like(readlink "$standby_data/promote", qr/transfer-primary/, '... on a link that has the hint');
is($cluster->query($standby, 'SELECT pg_is_in_recovery()'), 't', '... and neither promotes');
is($cluster->try($primary, "SELECT $_")->{state}, '0A000', "$_ is refused")
  for 'paxos_set_write_quorum(1)', "paxos_add_shard('a', 'b:1')", 'paxos_verify()',
  "paxos_transfer_leader($standby)", '* FROM paxos_backup()';
is($cluster->try($primary, "SET paxoskv.in_transaction = 'join'; BEGIN; INSERT INTO t VALUES (5); SELECT paxos_put('j', ''); COMMIT")->{state},
	'0A000', 'so is a transaction that joins rows and keys');
is($cluster->query($primary, "SELECT count(*), paxos_get('j') FROM t WHERE n = 5"), '0|', '... which changes neither');

done_testing();
