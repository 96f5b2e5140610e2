# What each call promises in a store with shards, on any node: reads, writes, transactions, request IDs, watches and leases.

use strict;
use warnings;

use PaxosKV::Shards;
use PaxosKV::Wire;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 3, join => 0);
my @shards = $store->names;

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

sub everywhere
{
	my ($sql, $expected, $what) = @_;
	return is(join(' / ', map { on($_, $sql) } @shards), join(' / ', ($expected) x @shards), $what);
}

sub refused
{
	my ($shard, $sql, $state, $pattern, $what) = @_;
	my $answer = $store->try($shard, $sql);
	return like("$answer->{state} $answer->{err}", qr/^$state .*$pattern/s, $what);
}

sub local_keys
{
	my ($partition) = @_;
	return join ' ', map { on($_, "SELECT count(*) FROM paxoskv.kv WHERE partition = '$partition'") } @shards;
}

on('a', "SELECT count(paxos_put('k' || lpad(i::text, 2, '0'), i::text, 'users')) FROM generate_series(1, 40) i");
my $early = on('a', "SELECT paxos_put('early', '1', 'users', 'before shards')");
$store->add($_) for @shards;
everywhere("SELECT string_agg(name || ' ' || state, ', ') FROM paxoskv.shards", 'a active, b active, c active', 'three shards');

subtest 'a whole partition' => sub {
	my $row = on('a', "SELECT paxos_get_row('k07', 'users')");
	on('c', "SELECT paxos_move_range('b', 'users')");
	is(local_keys('users'), '0 41 0', 'the rows have moved');
	everywhere("SELECT paxos_get_row('k07', 'users')", $row, 'with their revisions and times');
	everywhere("SELECT paxos_put('early', '1', 'users', 'before shards')", $early, 'a request ID from before the shards');
	my $revision = on('c', "SELECT paxos_put('k07', 'seven', 'users', 'id 1')");
	cmp_ok($revision, '>', $early, 'revisions go on rising');
	everywhere("SELECT revision FROM paxos_get_row('k07', 'users')", $revision, 'the row has the returned revision');
	everywhere("SELECT * FROM paxos_outcome('id 1')", "applied|$revision", 'the outcome of a forwarded write');
	is(on('b', "SELECT paxos_wait($revision) >= $revision AND paxos_sync() >= $revision"), 't', 'sync and wait count revisions');
	is(on('a', "SELECT paxos_cas_revision('k07', $revision, '7', 'users'), paxos_cas('k07', 'x', 'y', 'users')"), 't|f', 'conditions');
	everywhere("SELECT string_agg(key, ' ') FROM paxos_range('k38', NULL, 2, 'users')", 'k38 k39', 'a range');
	is(on('a', "SELECT paxos_delete('early', 'users'), paxos_delete_prefix('k4', 'users')"), 't|1', 'deletes');
	refused('a', "SELECT paxos_put('k08', 'x', 'users', 'id 1')", '22023', 'belongs to another command', 'a reused ID');
};

subtest 'a split partition' => sub {
	is(on('a', "SELECT paxos_split('k10', 'users'), paxos_split(NULL, 'users')"), 'k10|k25', 'at a key, and at the median');
	on('b', "SELECT paxos_move_range('a', 'users', 'k01'), paxos_move_range('c', 'users', 'k30')");
	everywhere("SELECT string_agg(concat_ws(' ', start_key, shard, keys), ', ') FROM paxoskv.ranges", 'a 9, k10 b 15, k25 c 15', 'the view');
	everywhere("SELECT count(*), min(key), max(key), bool_and(key = 'k' || lpad(ordinality::text, 2, '0')) "
		  . "FROM paxos_prefix('k', NULL, 'users') WITH ORDINALITY",
		'39|k01|k39|t', 'a prefix, in order');
	everywhere("SELECT string_agg(key, ' ') FROM paxos_range('k08', NULL, 3, 'users')", 'k08 k09 k10', 'a limit across shards');
	everywhere("BEGIN READ ONLY; SELECT string_agg(value, ' ') FROM paxos_get_many('{k30,k01,k15,k01,none}', 'users'); COMMIT",
		'1 15 30', 'several keys, even in a read-only transaction');
	everywhere("SELECT paxos_batch('{k02,k12,k32}', '{x,y,z}', 'users', 'batch') IS NULL", 't', 'a batch has no revision');
	everywhere("SELECT string_agg(value, '') FROM paxos_get_many('{k02,k12,k32}', 'users')", 'xyz', 'but is written');
	refused('a', "SELECT paxos_clear('users')", '0A000', 'across shards', 'a clear');
	refused('b', "SELECT paxos_clear_all(current_setting('paxoskv.cluster_name'))", '0A000', 'all partitions', 'clearing all');
	refused('c', "SELECT paxos_watch(NULL, 'k', partition => 'users')", '0A000', 'several shards', 'a watch');
	is(on('a', "SELECT count(*) FROM paxos_watch(NULL, 'k3', partition => 'users')"), 11, 'a watch within one shard');
};

sub txn
{
	my ($expected, $id) = @_;
	my $in = '"partition": "users"';
	return <<"SQL";
SELECT r->'succeeded', r->'revision', (SELECT string_agg(concat(e->>'op', ':', e->>'value', e->>'deleted'), ' ')
	FROM jsonb_array_elements(r->'results') e)
FROM paxos_txn('[{"key": "k03", $in, "value": "3"}, {"key": "k33", $in, "value": "$expected"}]',
	'[{"op": "get", "key": "k13", $in}, {"op": "put", "key": "k13", $in, "value": "new"}, {"op": "get", "key": "k03", $in},
		{"op": "delete", "key": "k33", $in}, {"op": "get", "key": "k13", $in}, {"op": "get", "key": "k33", $in}]',
	'[{"op": "get", "key": "k33", $in}, {"op": "put", "key": "k14", $in, "value": "else"}]', '$id') r
SQL
}

subtest 'transactions across shards' => sub {
	my $then = 'true|null|get:13 put: get:3 delete:true get:new get:';
	everywhere(txn('other', 'else'), 'false|null|get:33 put:', 'a check fails outside of the home');
	everywhere(txn('33', 'then'), $then, 'all checks hold, and retries get the first result');
	everywhere("SELECT string_agg(value, ' ') FROM paxos_get_many('{k13,k14,k33}', 'users')", 'new else', 'both took effect');
	is(on('b', "SELECT * FROM paxos_outcome('late', true)"), 'not applied|', 'an ID is given up');
	refused('c', txn('33', 'late'), '55000', 'given up', 'and stays so');
	on('a', "SELECT paxos_move_range('c', 'users')");
	is(on('a', "SELECT concat_ws(' ', start_key, shard, keys) FROM paxoskv.ranges"), 'c 38', 'moving a whole partition undoes its splits');
	everywhere(txn('33', 'then'), $then, 'a retry gets the same result when the keys are in one shard');
	refused('a', txn('33', 'late'), '55000', 'given up', 'and an ID that was given up has moved, too');
};

subtest "a retry that a participant's quota would refuse" => sub {
	my $puts = q{'[{"op": "put", "key": "k", "value": "x"}, {"op": "put", "key": "k", "partition": "full", "value": "x"}]'};
	on('a', "SELECT paxos_move_range('b', 'full')");
	my $first = on('a', "SELECT paxos_txn('[]', $puts, '[]', 'before the quota')");
	on('a', "SELECT paxos_delete('k'), paxos_delete('k', 'full'), paxos_set_quota('full', max_keys => 0)");
	everywhere("SELECT paxos_txn('[]', $puts, '[]', 'before the quota')", $first, 'gets the first result');
	refused($_, "SELECT paxos_txn('[]', $puts, '[]', 'new')", '53400', 'This attempt was not applied', "a new ID is refused on $_") for qw(a c);
	everywhere("SELECT paxos_get('k'), paxos_get('k', 'full')", '|', 'and neither has an effect');
};

subtest 'a change of addresses' => sub {
	my $session = $store->shard('a')->client(1);
	my $links = "FROM pg_stat_activity WHERE usename = 'shards'";
	my $address = $store->addresses('b');
	my $began = on('b', 'SELECT now()');
	for my $count (2 .. 9, 1)
	{
		on('a', "SELECT paxos_add_shard('b', '" . join(',', ($address) x $count) . "')");
		$session->ask("SELECT paxos_get('k', 'full')");
	}
	$store->shard('b')->comes_to_show(1, "SELECT count(*) <= 4 $links AND backend_start > '$began'", 't', 'closes the links to the old ones');
};

subtest 'watches' => sub {
	my $seen = on('a', "SELECT max(seen) FROM paxos_watch(NULL, 'k0', partition => 'users')");
	on('b', "SELECT paxos_put('k01', 'watched', 'users')");
	my $watch = "SELECT string_agg(kind, ' '), max(value) FROM paxos_watch($seen, 'k01', '0', 'users')";
	everywhere($watch, 'put|watched', 'a change');
	my $now = on('c', 'SELECT paxos_sync()');
	my $watcher = $store->shard('c')->client(1);
	$watcher->send("SELECT kind FROM paxos_watch($now, 'k01', '1 h', 'users');");
	my $stream = PaxosKV::Wire->new($store->shard('b')->node(1));
	my $events = sub { my @kinds; push @kinds, unpack 'x2 N/a', $_->[1] for grep { $_->[0] eq 'D' } map { [ $stream->read_message ] } 1 .. $_[0]; "@kinds" };
	$stream->send(PaxosKV::Wire::query("SELECT kind FROM paxos_watch_stream($seen, '{k01,k000}', '1 h', 'users')"));
	is($events->(2), 'put', 'a stream from another shard');
	like(on('b', "SET statement_timeout = '1300ms'; SELECT kind FROM paxos_watch_stream(NULL, '{k0none}', '1 h', 'users')"), qr/^clear\nidle$/,
		'... ends before statement_timeout');
	on('a', "SELECT paxos_move_range('b', 'users')");
	is($events->(2), 'clear put', '... follows a move to its own');
	on('a', "SELECT paxos_put('k01', 'watched', 'users')");
	is($events->(1), 'put', '... and goes on');
	is("@{ ($store->shard('c')->answers_of($watcher))[0]{rows} }", 'clear put', 'a waiting watcher follows the move, and gets a listing');
	everywhere($watch, 'clear put|watched', 'as does any watch from before the move');
};

subtest 'leases and locks' => sub {
	my $lease = on('b', "SELECT paxos_lease('1 min')");
	on('c', "SELECT paxos_lease_put($lease, 'alive', 'yes', 'nodes')");
	everywhere("SELECT paxoskv.lease_of('nodes', 'alive'), paxoskv.lease_of('users', 'k01')", "$lease|", 'the lease of a key');
	everywhere("SELECT paxos_keep_alive($lease) > '50 s', (SELECT count(remaining) FROM paxos_keep_alive_many('{$lease,1}'))", 't|1', 'renewals');
	refused('b', "SELECT paxos_lease_put($lease, 'k01', 'x', 'users')", '0A000', 'outside of the first shard', 'a key elsewhere');
	refused('b', "SELECT paxos_move_range('b', 'nodes')", '55000', 'keys with a lease', 'leased keys stay');
	refused('b', "SELECT paxos_lock('x')", '0A000', 'without a TTL', 'a lock that lives with its connection');
	my $token = on('b', "SELECT paxos_lock('job', '1 min')");
	everywhere("SELECT paxos_try_lock('job', '1 min') IS NULL", 't', 'a lock has one holder');
	refused('c', "SET lock_timeout = 50; SELECT paxos_lock('job', '1 min')", '55P03', 'lock_timeout', 'lock_timeout');
	my $fenced = qq{SELECT paxos_txn('[{"lock": "job", "token": $token}]', '[{"op": "put", "key": "k05", "partition": "users", "value": "x"}]', '[]')->'succeeded'};
	everywhere($fenced, 'true', "a token fences a write to another shard's key");
	is(on('c', "SELECT paxos_end_lease($token), paxos_end_lease($lease), paxos_get('alive', 'nodes')"), 't|t|', 'leases end');
	everywhere($fenced, 'false', 'and the token no longer works');
	is(on('c', "SELECT paxos_lock('job', '1 min') > $token, paxos_unlock('job')"), 't|t', 'tokens rise');
	my $session = $store->shard('c')->client(1);
	is($session->ask("SELECT paxos_lock('job', '1 min') = paxos_try_lock('job', '1 min')")->{value}, 't', 'a transaction can take its lock again');
	on('a', "SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity WHERE query LIKE 'SELECT paxoskv.shard_call%' AND state = 'idle'");
	is($session->ask("SELECT paxos_unlock('job')")->{value}, 't', 'and a session can release it over a new link');
	$token = $session->ask("SELECT paxos_lock('job', '1 min')")->{value};
	$session->ask('DISCARD ALL');
	is($session->ask("SELECT paxos_unlock('job')")->{value}, 'f', 'but not after DISCARD ALL');
	is(on('c', "SELECT paxos_lease_put($token, 'alive', 7, 'nodes') > 0, paxos_get('alive', 'nodes'), paxos_end_lease($token)"), 't|7|t',
		'a value of any type is forwarded');
};

subtest 'transactions that wait for COMMIT' => sub {
	my $joined = "SET paxoskv.in_transaction = 'join'; BEGIN; SELECT paxos_put('k06', 'joined', 'users'); COMMIT";
	refused('a', $joined, '0A000', 'another shard', "another shard's key");
	on('b', $joined);
	is(on('a', "SELECT paxos_get('k06', 'users')"), 'joined', "the node's own");
};

subtest 'an error after a forwarded write was applied' => sub {
	on('b', "ALTER ROLE shards SET work_mem = 64; ALTER ROLE shards SET temp_file_limit = 0; SELECT paxos_put('k06', repeat('x', 200000), 'users')");
	my $in = '"partition": "users"';
	refused('c', qq{SELECT paxos_txn('[]', '[{"op": "get", "key": "k06", $in}, {"op": "put", "key": "k07", $in, "value": "kept"}]', '[]')},
		'40003', 'temp_file_limit', 'is not reported as a failure');
	is(on('b', "ALTER ROLE shards RESET ALL; SELECT paxos_get('k07', 'users')"), 'kept', 'since the write is there');
};

subtest "the other server's default isolation level" => sub {
	on($_, "ALTER ROLE shards SET default_transaction_isolation = 'serializable'") for qw(a b);
	is(on('c', "SELECT count(*) > 0 FROM paxos_watch(NULL, 'k0', partition => 'users')"), 't', 'does not affect a watch');
	is(on('c', "SELECT paxos_lock('isolated', '1 min') > 0"), 't', 'or a lock');
	on($_, 'ALTER ROLE shards RESET ALL') for qw(a b);
};

subtest "the other server's other defaults" => sub {
	on('a', "SELECT paxos_batch('{a,z}', '{1,\xc3\xa9}', 'split'), paxos_split('m', 'split'); SELECT paxos_move_range('b', 'split', 'm')");
	my $token = on('a', "SELECT paxos_lock('defaults', '1 h')");
	my $fenced = qq{SET TimeZone = 'Asia/Kathmandu'; SET DateStyle = 'SQL, DMY';
		SELECT paxos_txn('[{"lock": "defaults", "token": $token}]',
			'[{"op": "get", "key": "z", "partition": "split"}, {"op": "get", "key": "written_at"}]', '[]')};
	my $expected = on('a', $fenced);
	my $set_defaults = sub { my $sql = join ';', map { "ALTER ROLE shards SET $_" } @_; on($_, $sql) for qw(a b); };
	$set_defaults->("TimeZone = 'America/St_Johns'", 'DateStyle = German', 'IntervalStyle = sql_standard', 'bytea_output = escape',
		'client_encoding = LATIN1', "search_path = ''", 'paxoskv.in_transaction = error', 'paxoskv.commit_timeout = 10');
	everywhere($fenced, $expected, "a forwarded transaction follows the caller's settings");

	my $read = "SELECT count(*) FROM paxos_get_many('{a,z}', 'split')";
	$set_defaults->('default_transaction_read_only = on');
	is($store->try('c', $read)->{out}, 2, 'a read-only default does not affect a read across shards');
	is($store->try('c', "SELECT paxos_put('z', '2', 'split')")->{err}, '', '... or a write');
	refused('c', "BEGIN READ ONLY; SELECT paxos_put('z', '3', 'split')", '25006', 'read-only', "... unlike the caller's own mode");

	my $writer = $store->shard('b')->client(1);
	$writer->ask($_) for 'BEGIN ISOLATION LEVEL SERIALIZABLE', 'SELECT 1';
	$set_defaults->('default_transaction_isolation = serializable', 'default_transaction_deferrable = on', 'statement_timeout = 1');
	is($store->try('c', "SELECT paxos_get('a', 'split'), paxos_get('z', 'split')")->{err}, '', 'a call is neither deferred nor timed out');
	$writer->close;
	on($_, 'ALTER ROLE shards RESET ALL') for qw(a b);
};

subtest 'blanket grants to the predefined roles' => sub {
	my $functions = "FROM pg_proc WHERE pronamespace::regnamespace::text IN ('public', 'paxoskv')";
	my $granted = "SELECT count(*) FILTER (WHERE has_function_privilege('paxoskv_admin', oid, 'EXECUTE')),
		count(*) FILTER (WHERE has_function_privilege('paxoskv_shard', oid, 'EXECUTE')) $functions";
	my $installed = on('b', $granted);
	# This is what GRANT ON ALL FUNCTIONS did before 0.5.0.
	on('b', 'GRANT ALL ON ROUTINE ' . on('b', "SELECT string_agg(oid::regprocedure::text, ',') $functions") . ' TO paxoskv_admin, paxoskv_shard');
	refused('b', "SET ROLE $_; SELECT paxos_recover()", '42501', 'grant on all', "do not let $_ discard commands") for qw(paxoskv_admin shards);
	refused('b', "SET ROLE paxoskv_admin; SELECT paxoskv.shard_call('')", '42501', 'grant on all', '... or an administrator act as a shard');
	is(on('b', 'SET ROLE paxoskv_admin; SELECT count(*) FROM paxoskv.grants'), 0, 'administrators keep their own functions');
	is(on('c', "SELECT paxos_get('k07', 'users')"), 'kept', '... and so do shards');
	for (1 .. 4)
	{
		my ($remedy) = on('b', 'SELECT detail FROM paxos_status()') =~ /; run (.*), and repeat/ or last;
		on('b', $remedy);
	}
	is(on('b', $granted), $installed, 'the commands in the warnings restore the original privileges');
};

subtest 'the retry of a large transaction' => sub {
	my $txn = sub {
		my ($op, $n) = @_;
		my $value = $op eq 'put' ? ", 'value', i" : '';
		return qq{SELECT md5(paxos_txn('[{"key": "a", "partition": "split", "exists": false}]', '[]',
			jsonb_agg(jsonb_build_object('op', '$op', 'partition', 'split', 'key', 'z' || i $value)), '$op $n')::text)
			FROM generate_series(1, $n) i};
	};
	my ($puts, $deletes) = map { on('c', $txn->(@$_)) } [ put => 221 ], [ delete => 198 ];
	is($store->try($_, $txn->(put => 221))->{out}, $puts, "returns as many puts as one cluster does, on $_") for qw(a c);
	is(on('c', $txn->(delete => 198)), $deletes, '... and as many other results as the manual says');
	on('c', $txn->(delete => 199));
	refused('c', $txn->(delete => 199), '40003', 'was applied', '... and makes up none beyond that');
};

$store->wait_until_settled;
is(local_keys('users'), '0 38 0', 'no rows are left behind');
everywhere('SELECT bool_and(agrees) FROM paxos_verify()', 't', 'the state hashes fit the rows');

done_testing;
