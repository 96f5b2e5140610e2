# Managing shards: bad input, privileges and quotas across shards, rebalancing, removal, shards that are down or replaced.

use strict;
use warnings;

use PaxosKV::Shards;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 3, join => 0);
my %at = map { $_ => $store->addresses($_) } $store->names;

sub on { my ($shard, $sql) = @_; return $store->query($shard, $sql); }

sub refused
{
	my ($shard, $sql, $state, $pattern, $what) = @_;
	my $answer = $store->try($shard, $sql);
	return like("$answer->{state} $answer->{err}", qr/^$state .*$pattern/s, $what);
}

sub configure
{
	my ($shard, $name, $value) = @_;
	on($shard, "ALTER SYSTEM SET $name = '$value'; SELECT pg_reload_conf()");
	return $store->shard($shard)->wait_for('the reload', sub { on($shard, "SHOW $name") eq $value });
}

sub owners { return on('a', "SELECT string_agg(partition || ' ' || shard, ', ') FROM paxoskv.ranges"); }

subtest 'adding shards' => sub {
	is(on('a', "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'paxoskv shard worker'"), 0, 'no worker without shards');
	refused('a', "SELECT paxos_move_range('b')", '55000', 'has no shards', 'a move without shards');
	refused('a', "SELECT paxos_add_shard('b', '$at{b}')", '55000', 'must be this cluster', 'another cluster first');
	refused('a', "SELECT paxos_add_shard('a b', '$at{a}')", '22023', 'invalid shard name', 'a bad name');
	refused('a', "SELECT paxos_add_shard('a', '$_')", '22023', 'invalid address', "address '$_'")
	  for '', 'db1,', 'db1:0', 'db1:x', 'host=db1 password=x', '::1', '[::1';
	refused('a', "SELECT paxos_add_shard('a', '$at{a}, $at{b}')", '22023', 'different clusters', 'addresses of two clusters');
	on('a', "SELECT paxos_add_shard('a', E' $at{a}\\r\\n')") for 1 .. 2;
	refused('a', "SELECT paxos_add_shard('b', '$at{a}')", '42710', 'is shard "a" already', 'the same cluster twice');
	my $nowhere = $store->shard('b')->node(1)->host . ':1';
	refused('a', "SELECT paxos_add_shard('b', '$nowhere')", '53000', 'shard "b" is unavailable', 'a wrong address');

	configure('b', 'paxoskv.shard_conninfo', 'user=shards password=secret');
	configure('a', 'paxoskv.shard_conninfo', 'user=shards password=apple');
	refused('a', "SELECT paxos_add_shard('b', '$at{b}')", '53000', 'password authentication failed', 'a wrong password');
	configure($_, 'paxoskv.shard_conninfo', 'user=shards password=secret') for 'a', 'c';
	on('b', 'REVOKE paxoskv_shard FROM shards');
	refused('a', "SELECT paxos_add_shard('b', '$at{b}')", '42501', 'grant paxoskv_shard', 'a login without the role');
	on('b', 'GRANT paxoskv_shard TO shards');

	configure('c', 'paxoskv.shard_conninfo', 'user=nobody');
	refused('a', "SELECT paxos_add_shard('c', '$at{c}')", '55000', 'no pg_hba.conf entry for host "127.0.0.1", user "nobody"', 'a cluster that cannot call back');
	configure('c', 'paxoskv.shard_conninfo', 'user=shards password=secret');

	on('b', "SELECT paxos_put('k', 'v', 'old')");
	refused('a', "SELECT paxos_add_shard('b', '$at{b}')", '55000', 'keys in partition "old"', 'a cluster with keys');
	is(on('b', "SELECT paxos_delete('k', 'old')"), 't', 'which is left as it was');
	$store->add($_) for 'b', 'c';
	refused('c', "SELECT paxos_add_shard('b', '$at{c}')", '55000', 'is not shard "b"', "another shard's addresses");
	is(on('c', "SELECT count(*) FROM paxoskv.kv WHERE value LIKE '%secret%'"), 0, 'no row has the password');
	is(on('c', "SET ROLE pg_monitor; SELECT current_setting('paxoskv.shard_conninfo'), count(*) FROM pg_settings WHERE reset_val LIKE '%=secret%'"),
		'(hidden)|0', 'and monitoring roles cannot see it');
	refused('a', "SELECT paxos_move_range('d')", '42704', 'does not exist', 'an unknown shard');
	refused('a', "SELECT paxos_move_range('b', 'paxoskv:leases')", '22023', 'internal partition', 'an internal partition');
	refused('a', "SELECT paxoskv.shard_call('1 0: 1 100 0 2:u\\000 0 3:abc ')", '08P01', 'invalid command', 'a malformed call');
};

subtest 'privileges' => sub {
	on('c', 'CREATE ROLE team; CREATE ROLE app IN ROLE paxoskv_writer, team');    # the other shards have neither role
	on('a', "SELECT paxos_move_range('b', 'team')");
	on('c', "SELECT paxos_grant('team', 'read, write', 'team', 'app/')");
	my $app = 'SET ROLE app; SELECT';
	is(on('c', "$app paxos_put('app/1', 'x', 'team') > 0, paxos_get('app/1', 'team')"), 't|x', 'a grant holds at the owner');
	refused('c', "$app $_", '42501', 'Role "app"', $_)
	  for "paxos_put('other', 'x', 'team')", "paxos_get('other', 'team')", "paxos_range(NULL, NULL, NULL, 'team')",
	  "paxos_watch(NULL, '', '0', 'team')",
	  qq{paxos_txn('[]', '[{"op": "put", "key": "k", "value": "x"}, {"op": "put", "key": "other", "partition": "team", "value": "x"}]', '[]')};
	is(on('a', "SELECT paxos_get('k')"), '', 'a denied transaction has written nothing');
	on('a', "SELECT paxos_move_range('a', 'team')");
	refused('c', "$app paxos_get('other', 'team')", '42501', 'permission denied', 'after a move');
	on('a', "SELECT paxos_move_range('c', 'team'); SELECT paxos_revoke('team', 'write', 'team', 'app/')");
	refused('c', "$app paxos_put('app/1', 'y', 'team')", '42501', 'permission denied', 'a revoke is in force when it returns');
	refused('c', "$app paxoskv.shard_call('')", '42501', 'permission denied', 'shard_call()');
	refused('c', "SET ROLE paxoskv_admin; SELECT paxos_add_shard('d', 'x')", '42501', 'permission denied', 'only superusers set addresses');
	on('b', "SELECT paxos_unrestrict('team')");
	is(on('c', "$app paxos_get('other', 'team')"), '', 'a restriction is lifted everywhere');
};

subtest 'quotas' => sub {
	on('b', "SELECT paxos_set_quota('team', max_keys => 3); SELECT paxos_put('2', 'x', 'team')");
	on('a', "SELECT paxos_move_range('b', 'team')");
	is(join(' ', map { on($_, 'SELECT keys FROM paxoskv.quotas') } qw(b c)), '2 0', 'the usage moves with the keys');
	my $txn = sub {
		my $puts = join '', map { qq{, {"op": "put", "key": "$_", "partition": "team", "value": "x"}} } @_;
		return qq{SELECT paxos_txn('[]', '[{"op": "put", "key": "k", "value": "x"}$puts]', '[]')->'succeeded'};
	};
	refused('a', $txn->(3, 4), '53400', 'quota exceeded', 'a transaction across shards');
	refused('a', "SELECT paxos_split('m', 'team')", '0A000', 'has a quota', 'a split');

	# The home cannot settle the intent while its worker is suspended, so the room stays reserved.
	configure('b', 'paxoskv.suspend_at', 'settled');
	my $coordinator = $store->shard('a')->client(1);
	$coordinator->ask("SET paxoskv.suspend_at = 'decided'");
	$coordinator->send($txn->(3));
	$store->shard('a')->wait_for('the decision', sub { on('a', "SELECT paxos_get('k')") eq 'x' });
	refused('b', "SET paxoskv.commit_timeout = 200; SELECT paxos_put('4', 'x', 'team')", '53000', 'transactions across shards', 'room that an intent needs');
	configure('b', 'paxoskv.suspend_at', '');
	refused('b', "SELECT paxos_put('4', 'x', 'team')", '53400', 'quota exceeded', 'and has taken');
	on('a', "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_txn%' AND state = 'active'");
	is(($store->shard('a')->answers_of($coordinator))[0]{state}, '40003', 'a cancel after the decision is not reported as a failure');

	configure('b', 'paxoskv.suspend_at', 'settled');
	refused('a', "SET statement_timeout = 500; SET paxoskv.suspend_at = 'prepared'; " . $txn->(3), '57014', 'timeout', 'a cancel before it is');
	is(on('b', "SELECT paxos_put('3', 'y', 'team') > 0"), 't', 'and releases the keys without the help of a worker');
	configure('b', 'paxoskv.suspend_at', '');
	on('a', "SELECT paxos_drop_quota('team'); SELECT paxos_split('m', 'team')");
	refused('c', "SELECT paxos_set_quota('team', 100)", '0A000', 'because it is split', 'a quota on a split partition');
	on('a', "SELECT paxos_move_range('a', 'team'); SELECT paxos_clear('team'); SELECT paxos_clear('default')");
};

subtest 'rebalancing and removal' => sub {
	# The batch detaches these keys from their leases, so they must not keep their partitions from moving.
	on('a', "SELECT paxos_lease_put(paxos_lease('1 h'), '1', 'x', 'p' || p) FROM generate_series(1, 6) p");
	on('a', "SELECT paxos_batch(array_agg(i::text), array_agg('x'::text), 'p' || p) FROM generate_series(1, 6) p, generate_series(1, 6000) i GROUP BY p");
	my $sizes = 'SELECT string_agg(n::text, $$ $$) FROM (SELECT sum(keys) n FROM paxoskv.ranges GROUP BY shard ORDER BY shard) s';
	is(on('b', 'SELECT count(*) FROM paxos_rebalance()') . ': ' . on('a', $sizes), '4: 12000 12000 12000', 'equal sizes');
	is(on('b', 'SELECT count(*) FROM paxos_rebalance()'), 0, 'and nothing more to do');
	refused('a', "SELECT paxos_remove_shard('a')", '55000', 'cannot remove the first', 'the first shard stays');
	on('c', "SELECT paxos_remove_shard('c')");
	is(on('a', $sizes) =~ s/(\d+) (\d+)/$1 + $2/er, 36000, 'a removed shard has left its keys');
	refused('c', "SELECT paxos_put('k', 'v')", '55000', 'not part of its store', 'and takes no writes');
	$store->add('c');
	$store->shard('c')->stop(1);
	refused('a', "SELECT $_", '53000', 'shard "c" is unavailable', "$_ moves nothing to a shard that is down")
	  for 'paxos_rebalance()', "paxos_remove_shard('b')";
	$store->shard('c')->start(1);
	on('a', "SELECT count(*) FROM paxos_rebalance('1 s'); SELECT paxos_move_range('a', 'p' || p) FROM generate_series(1, 2) p");
	$store->shard('a')->comes_to_show(1, $sizes, '12000 12000 12000', 'it is added again, and rebalancing repeats by itself');
	on('a', "SELECT count(*) FROM paxos_rebalance('0')");
	$store->wait_until_settled;
};

subtest 'queries over all shards' => sub {
	refused('b', 'SELECT paxos_link_shards()', '55000', 'postgres_fdw', 'without postgres_fdw');
	on('b', 'CREATE EXTENSION postgres_fdw; SELECT paxos_link_shards(); SELECT paxos_link_shards()');
	is(on('b', 'SELECT count(*), count(DISTINCT shard), count(DISTINCT (partition, key)) FROM all_shards.kv'), '36000|3|36000', 'each key once');
};

my $lost;
subtest 'shards that are down or lost' => sub {
	on('a', "SELECT paxos_move_range('b', 'p1'), paxos_move_range('c', 'p2'), paxos_move_range('a', 'p3')");
	$store->shard('a')->stop(1);
	is(on('c', "SELECT paxos_put('1', 'y', 'p1') > 0, paxos_get('1', 'p1')"), 't|y', 'without the first shard, the others work');
	refused('c', "SELECT paxos_put('1', 'y', 'p3')", '53000', 'shard "a" is unavailable.*was not applied', 'but its keys do not');
	refused('c', "SELECT paxos_move_range('c', 'p1')", '53000', 'shard "a" is unavailable', 'nor do moves');
	is(on('c', "SELECT string_agg(state, ' ') FROM paxoskv.shards"), 'unreachable active active', 'the view shows it');
	$store->shard('a')->start(1);

	my $revision = on('a', "SELECT paxos_put('1', 'z', 'p2')");
	$lost = $store->shard('c');
	$store->new_cluster('c');
	configure('c', 'paxoskv.shard_conninfo', 'user=shards password=secret');
	my $replace = "SELECT paxos_add_shard('c', '" . $store->addresses('c') . "'";
	refused('a', "$replace)", '55000', 'is not shard "c"', 'an empty cluster under a known name');
	refused('a', "$replace, force => true)", '55000', 'still running', 'beside the original');
	$lost->stop(1);
	on('a', "$replace, force => true)");
	is(on('b', "SELECT paxos_get('1', 'p2'), paxos_put('1', 'new', 'p2') > $revision"), '|t', 'it replaces a lost shard, with higher revisions');

	$revision = on('c', "SELECT max(paxos_put('1', 'lost', 'p2')) FROM generate_series(1, 50)");
	$store->shard('c')->stop(1);
	$store->new_cluster('c');
	configure('c', 'paxoskv.shard_conninfo', 'user=shards password=secret');
	on('a', "SELECT paxos_add_shard('c', '" . $store->addresses('c') . "', force => true)");
	cmp_ok(on('b', "SELECT paxos_put('1', 'new', 'p2')"), '>', $revision, 'also if it is lost again');
};

# The replaced shard's revisions are above 2^32, and a range from there raises the first shard's far above its slots.
subtest 'revisions that are not slots' => sub {
	on('a', "SELECT paxos_move_range('a', 'p2')");
	is(on('a', 'SELECT paxos_sync() > 2^32, applied_slot < 2^20 FROM paxos_status()'), 't|t', 'a large offset');
	my $lease = on('a', "SELECT paxos_lease('3 s')");
	my $revision = on('a', "SELECT paxos_lease_put($lease, 'short', 'lived', 'p2')");
	$store->shard('a')->comes_to_show(1, "SELECT kind, revision > $revision FROM paxos_watch($revision, 'short', '1 s', 'p2')", 'delete|t', 'a lease expires');
	is(on('a', "SELECT paxos_lock('job') > $revision; SELECT paxos_unlock('job')"), "t\nt", 'a lock');
	is(on('a', "SELECT paxos_alter_node(1, zone => 'here', request_id => 'zone') > 0"), 't', 'a change of members') for 1 .. 2;
	$store->shard('a')->stop(1);
	$store->shard('a')->start(1);
	is(on('a', "SELECT paxos_put('k', 'v') > $revision, bool_and(agrees) FROM paxos_verify()"), 't|t', 'a restart');
};

subtest 'a lost shard that takes its place back' => sub {
	on('a', "SELECT paxos_move_range('c', 'since')");
	$store->shard('c')->stop(1);
	($store->{cluster_of}{c} = $lost)->start(1);
	$store->add('c');
	is(on('c', "SELECT paxos_get('1', 'p2'), paxoskv.owns('since', 'k')"), 'new|t', 'owns what its replacement has owned');
};

subtest 'two lost shards' => sub {
	$store->shard($_)->stop(1) for qw(b c);
	$store->new_cluster($_) for qw(b c);
	my $replace = "SELECT paxos_reattach_shards('{b,c}', '{" . join(',', map { $store->addresses($_) } qw(b c)) . "}'";
	refused('a', "$replace)", '55000', 'is not shard "b"', 'are not replaced by mistake');
	on('a', "$replace, force => true)");
	is(on('c', "SELECT paxos_put('k', 'v', 'p1') > 0, paxos_put('k', 'v', 'since') > 0"), 't|t', 'but together, with force');
};

done_testing;
