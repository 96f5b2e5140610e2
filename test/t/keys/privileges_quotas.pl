# Privileges on keys and quotas hold on every node: on one that lags, restarts or joins, in a transaction, and after a restore.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, links => 1, conf => "max_prepared_transactions = 2\n");
my $directory = PostgreSQL::Test::Utils::tempdir();
my $roles = 'CREATE ROLE ann LOGIN IN ROLE paxoskv_writer; CREATE ROLE bob IN ROLE paxoskv_writer';
$cluster->query($_, $roles) for $cluster->ids;

sub session_of
{
	my ($role, $id) = @_;
	my $session = $cluster->patient_client($id);
	$session->ask("SET ROLE $role");
	return $session;
}

# The SQLSTATEs of reads by a role with and without a grant, and of a write beyond the quota; then the quota's counters.
sub policy_on
{
	my ($on, $id) = @_;
	return join ' ', (map { $on->answer($id, $_)->{state} } q{SET ROLE ann; SELECT paxos_get('k', 'team')},
		q{SET ROLE bob; SELECT paxos_get('k', 'team')}, q{SELECT paxos_put('large', repeat('x', 2000), 'team')}),
	  $on->query($id, 'SELECT keys, bytes FROM paxoskv.quotas');
}

sub waits_for
{
	my ($id, $condition) = @_;
	$cluster->wait_for($condition, sub { $cluster->query($id, "SELECT count(*) FROM pg_stat_activity WHERE $condition") > 0 });
	return;
}

# ---------------------------------------------------------------- a node that lags

my $leader = $cluster->wait_for_leader;
my $ctl = PaxosKV::Ctl->new($cluster, $leader);
my ($lagging) = grep { $_ != $leader } $cluster->ids;
my ($ann, $bob) = map { session_of($_, $lagging) } qw(ann bob);

# Sends a statement to the node before it has applied a change that was acknowledged.  Returns the statement's SQLSTATE.
sub after_missed_change
{
	my ($change, $session, $statement) = @_;
	my $pid = $session->ask('SELECT pg_backend_pid()')->{value};
	$cluster->query($lagging, 'SELECT paxos_sync()');
	my $apply = $cluster->worker_pid($lagging, 'apply');
	waits_for($lagging, "pid = $apply AND state = 'idle' AND wait_event_type = 'Extension'");
	kill 'STOP', $apply;
	$cluster->query($leader, $change);
	$session->send($statement);
	waits_for($lagging, "pid = $pid AND wait_event_type = 'Extension'");
	kill 'CONT', $apply;
	return ($cluster->answers_of($session))[0]{state};
}

$cluster->query($leader, q{SELECT paxos_put('k', 'first', 'team'), paxos_delete_prefix('none')});
is(after_missed_change(q{SELECT paxos_grant('ann', 'all', 'team')}, $bob, q{SELECT paxos_put('k', 'forged', 'team')}),
	'42501', 'a node that has not applied the first grant yet lets no other role write');
is(after_missed_change(q{SELECT paxos_grant('bob', 'all', 'team')}, $bob, q{SELECT paxos_put('k', 'granted', 'team')}),
	'00000', 'a new grant works there at once');
is(after_missed_change(q{SELECT paxos_revoke('bob', 'write', 'team')}, $bob, q{SELECT paxos_put('k', 'forged', 'team', 'id')}),
	'42501', '... and so does a revoke');
is($cluster->query($leader, q{SELECT paxos_get('k', 'team')}), 'granted', '... whose refused write has no effect');
is(after_missed_change(q{SELECT paxos_revoke('bob', 'read', 'team')}, $ann, q{SELECT paxos_put('k', 'ann', 'team')}),
	'00000', "another role's write is checked again, and succeeds");

# ---------------------------------------------------------------- an open watch

my $revision = $cluster->query($leader, q{SELECT paxos_grant('bob', 'read', 'team')});
my $watcher = $bob->ask('SELECT pg_backend_pid()')->{value};
$bob->send("SELECT value FROM paxos_watch($revision, partition => 'team')");
waits_for($lagging, "pid = $watcher AND wait_event_type = 'Extension'");
$cluster->query($leader, q{SELECT paxos_revoke('bob', 'read', 'team'), paxos_put('k', 'secret', 'team')});
is(($cluster->answers_of($bob))[0]{state}, '42501', 'a watch that was open during a revoke does not show the next value');

# ---------------------------------------------------------------- quotas

# The node cannot know that the chosen command will meet a quota, and must not promise that it will be applied.
$cluster->query($lagging, 'SELECT paxos_sync()');
my $release = $cluster->hold_table($lagging, 'paxoskv.state');
is(($ctl->run(qw(set-quota team --max-bytes 1kB --max-keys 20)))[0], 0, 'paxosctl sets a quota');
my $late = $cluster->try($lagging, q{SET paxoskv.commit_timeout = '500ms'; SELECT paxos_put('large', repeat('x', 2000), 'team')});
$release->();
my ($name) = $late->{err} =~ /Command (s\d+-\d+) may or may not be applied/;
ok($name, 'a timeout before the verdict leaves the outcome open') or diag $late->{err};
is($cluster->query($leader, "SELECT outcome FROM paxos_outcome('$name')"), 'not applied', '... and paxos_outcome() has the refusal');

my @writers = map { session_of('ann', 1 + $_ % 3) } 1 .. 6;
my %states;
for my $round (1 .. 5)
{
	$writers[$_]->send("SELECT paxos_put('key $round $_', '', 'team')") for 0 .. $#writers;
	$states{ $_->{state} }++ for $cluster->answers_of(@writers);
}
is_deeply(\%states, { '00000' => 19, 53400 => 11 }, 'concurrent writers on all nodes fill a quota exactly');
is($cluster->agreeing($leader), 3, '... and the nodes agree');

# ---------------------------------------------------------------- paxosctl

my ($status, $out, $err) = $ctl->run(qw(put --partition team another key));
like("$status $err", qr/\A2 [^\n]*quota exceeded/, 'paxosctl reports a full quota');
is($cluster->query($leader, q{SELECT calls FROM paxoskv.stat_refusals WHERE reason = 'quota'}) < 13, 1, '... and does not keep retrying');
is(join('|', $ctl->run(qw(delete --partition team --prefix), 'key 1')), "0|6\n|", 'it deletes a prefix');
is(join('|', $ctl->run(qw(delete --partition team --from), 'key 2', '--to', 'key 3')), "0|6\n|", '... and a range');
is(($ctl->run(qw(delete --prefix a --if-present)))[0], 2, '... but not under a condition');
$cluster->query($leader, q{SELECT paxos_delete_prefix('key', 'team')});
is(($ctl->run(qw(usage -At)))[1], "team|1|7|20|1024\n", 'it shows the usage');
is(($ctl->run(qw(grant bob read --partition team --prefix), "it's/"))[0], 0, 'it grants');
is(($ctl->run(qw(grants -At)))[1], "team||ann|read\nteam||ann|write\nteam|it's/|bob|read\n", '... and lists the grants');
is(join(' ', map { ($ctl->run(@$_))[0] } ([ qw(revoke bob read --partition team --prefix), "it's/" ]) x 2,
		[qw(restrict --all)], [qw(-U ann put new key)], [qw(unrestrict --all)], [qw(unrestrict)], [qw(drop-quota none)]),
	'0 1 0 2 0 2 1', '... revokes, restricts and unrestricts');

my $bytes = join '', map { chr } 0 .. 255;
$ctl->run_with($bytes, qw(put --binary --if-absent blob));
ok(($ctl->run(qw(get --binary blob)))[1] eq $bytes, 'binary data comes back the same');
is($cluster->query($leader, q{SELECT length(paxos_get_bytea('blob'))}), 256, '... also through SQL');
is(($ctl->run(qw(get --binary none)))[0], 1, '... and a missing key is told apart from an empty value');

# ---------------------------------------------------------------- a restart, and a snapshot

my $enforced = '00000 42501 53400 1|7';
$_->close for $ann, $bob, @writers;
$cluster->stop($lagging);
$cluster->start($lagging);
$cluster->wait_until_formed;
is(policy_on($cluster, $lagging), $enforced, 'grants and quotas survive a restart');

$bob = session_of('bob', $lagging);
is($cluster->ask($bob, q{SELECT paxos_get('blob', consistency => 'local') IS NULL})->{value}, 'f', 'a session has cached that a partition is open');
my @others = grep { $_ != $lagging } $cluster->ids;
$cluster->cut(map { [ $lagging, $_ ] } @others);
$revision = $cluster->query($leader, q{SELECT paxos_restrict('default')});
for my $id (@others)
{
	$cluster->wait_for("node $id to trim the restriction from its log", sub { $cluster->query($id, 'SELECT paxos_trim()') > $revision });
}
$cluster->expect_snapshot($lagging);
$cluster->cut;
$cluster->wait_until_equal;
is($cluster->ask($bob, q{SELECT paxos_get('blob')})->{state}, '42501', '... and learns from a snapshot that it is not');
is(policy_on($cluster, $lagging), $enforced, 'they survive a snapshot');

# ---------------------------------------------------------------- backups and dumps

$cluster->query($leader, q{SELECT paxos_lease_put(paxos_lease('1 h'), 'leased', 'x', 'team');
	CREATE ROLE archiver LOGIN IN ROLE paxoskv_backup; CREATE ROLE dumper LOGIN IN ROLE pg_read_all_data});
is(join('|', ($ctl->run('-U', 'archiver', 'backup', "$directory/backup"))[0]), 0, 'a member of paxoskv_backup takes a backup');
$cluster->query($leader, q{SELECT paxos_lease_put(lease, 'detached', 'x') FROM paxoskv.leases; SELECT paxos_put('detached', 'permanent');
	SELECT count(paxos_lease_put(lease, 'many/' || i, 'x')) FROM (SELECT paxos_lease('1 h') FROM generate_series(1, 3)) AS l (lease),
		generate_series(lease * 1000, lease * 1000 + 399) AS i});
command_ok([ 'pg_dump', '-d', $cluster->node($leader)->connstr('postgres'), '-U', 'dumper', '-f', "$directory/dump" ],
	'a member of pg_read_all_data takes a dump');
$cluster->query($leader, 'SELECT paxos_end_lease(lease) FROM paxoskv.leases');

my $restored = PaxosKV::Cluster->new(nodes => 1);
my $restored_ctl = PaxosKV::Ctl->new($restored);
$restored->query(1, "$roles; SELECT paxos_restrict('own')");
like(($restored_ctl->run('restore', "$directory/backup"))[2], qr/has a restricted partition/, 'a restore does not replace existing restrictions');
$restored->query(1, q{SELECT paxos_unrestrict('own')});
is(($restored_ctl->run('restore', "$directory/backup"))[0], 0, 'the backup is restored');
is(policy_on($restored, 1), $enforced, '... with its grants and quotas, and without the usage of leased keys');
$restored->stop(1);

my $reloaded = PaxosKV::Cluster->new(nodes => 1, start => 0);
$reloaded->start(1);
$reloaded->node(1)->command_ok([ 'psql', '-Xq1', '-v', 'ON_ERROR_STOP=1', '-d', 'postgres', '-f', "$directory/dump", '-c', $roles ],
	'the dump is restored');
$reloaded->put(1, 'first', 'write');
$reloaded->comes_to_show(1, q{SELECT string_agg(key, ' ') FROM paxoskv.kv WHERE key ~ '^(leased$|detached$|many/|key/)'}, 'detached',
	'... and the keys that had a lease are deleted');
is(policy_on($reloaded, 1), $enforced, '... with its grants and quotas, and without the usage of those keys');
$reloaded->stop(1);

# ---------------------------------------------------------------- a transaction with rows and keys

$cluster->query($leader, 'CREATE TABLE orders (id int)');
is($cluster->answer($leader, q{BEGIN; SET LOCAL paxoskv.in_transaction = 'join'; INSERT INTO orders VALUES (1);
		SELECT paxos_put('large', repeat('x', 2000), 'team'); COMMIT})->{state}, '53400', 'a COMMIT fails on a quota');
is($cluster->query($leader, 'INSERT INTO orders VALUES (2); TABLE orders'), 2, '... without its rows');

done_testing();
