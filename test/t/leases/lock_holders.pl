# A lock has one holder even if clients share a connection, it is released when its holder is gone, and it leaves nothing behind
# in the server's lock table.  Leases expire even if the node that led is stuck.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "tcp_keepalives_idle = 600\n");

sub value { my ($client, $statement) = @_; return $cluster->ask($client, $statement)->{value}; }
sub in_queue { my ($name) = @_; return $cluster->query(1, "SELECT paxos_sync() \\g /dev/null\nSELECT count(*) FROM paxoskv.locks WHERE name = '$name'"); }

# ---------------------------------------------------------------- clients that share a connection

my $pooled = $cluster->patient_client(1);
my $token = value($pooled, q{SELECT paxos_try_lock('shared', '1 h')});
is(value($pooled, q{SELECT paxos_try_lock('shared', '1 h') IS NULL}), 't', 'the next client of a connection does not get a lock that has a ttl');
$pooled->ask(q{SET lock_timeout = '100ms'});
is($cluster->ask($pooled, $_)->{state}, '55P03', "... and waits in $_") for q{SELECT paxos_lock('shared', '1 h')}, q{SELECT paxos_lock('shared')};
$pooled->ask('RESET lock_timeout');
is(value($pooled, q{SELECT paxos_unlock('shared')}), 'f', '... and its cleanup does not release the lock');
is(value($pooled, "SELECT paxos_end_lease($token)"), 't', 'the token releases it');

$token = value($pooled, q{SELECT paxos_lock('shared', '1 h')});
$pooled->ask('DISCARD ALL');
is(value($pooled, q{SELECT paxos_unlock('shared')}), 'f', 'after DISCARD ALL the lock is not the connection\'s to release');
is(in_queue('shared'), 1, '... and is still held');
is(value($pooled, q{SELECT paxos_lock('again', '1 h') = paxos_lock('again', '2 h')}), 't', 'the transaction that took a lock may take it again');

# ---------------------------------------------------------------- the server's lock table

my $idle = $cluster->patient_client(1);
my $pid = value($idle, 'SELECT pg_backend_pid()');
is(value($idle, q{SELECT count(paxos_lock('ttl/' || i, '1 h')) + count(paxos_lease()) FROM generate_series(1, 20) AS i}), 40,
	'a connection takes 40 leases');
is($cluster->query(1, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND locktype = 'advisory'"), 1, '... which take one entry of the lock table');
$cluster->query(1, 'SELECT count(paxos_end_lease(lease)) FROM paxoskv.leases');
$token = value($idle, q{SELECT paxos_lock('kept')});

# ---------------------------------------------------------------- a client that is gone

$cluster->query(1, "ALTER ROLE CURRENT_USER PASSWORD 'apple'");
local $ENV{PGPASSWORD} = 'apple';
my $remote = PaxosKV::Psql->new(host => '127.0.0.1', port => $cluster->node(1)->port, user => scalar getpwuid($<),
	psql => $cluster->node(1)->installed_command('psql'), connect_timeout => $cluster->patience);
value($remote, q{SELECT paxos_lock('remote')});
$remote->ask('RESET ALL');
is(value($remote, q{SELECT current_setting('tcp_user_timeout') || ' ' || current_setting('tcp_keepalives_idle')}), '10000 5',
	'the socket of a holder times out whether it is idle or has unacknowledged data');

my $busy = $cluster->patient_client(1);
$busy->send(q{SELECT paxos_lock('busy'), pg_sleep(3600)});
$cluster->wait_for('the lock to be taken', sub { in_queue('busy') == 1 });
kill 'KILL', $busy->{pid};
$cluster->wait_for('the lock to be released', sub { in_queue('busy') == 0 });
pass('a client is noticed to be gone during the statement that took its lock');

# ---------------------------------------------------------------- a leader that is stuck

my $leader = $cluster->wait_for_leader;
my ($other) = grep { $_ != $leader } $cluster->ids;
my $release = $cluster->hold_table($leader, 'paxoskv.state');
is($cluster->try($leader, q{SET lock_timeout = '1ms'; SELECT node_id, state_hash IS NULL FROM paxos_status()})->{out}, "$leader|t",
	'paxos_status() does not wait for a lock');
$cluster->query($other, q{SELECT paxos_lease_put(paxos_lease('3 s'), 'expires', 'soon')});
$cluster->wait_for('the lease to expire', sub { $cluster->get($other, 'expires') eq '' });
isnt($cluster->status($other, 'leader_id'), $leader, 'a leader whose apply is stuck hands over, and leases expire');
$release->();
$cluster->wait_until_formed;
is(value($idle, q{SELECT paxos_lock('kept')}), $token, 'a lock of a live connection has outlasted all this');
$cluster->wait_until_equal;

done_testing();
