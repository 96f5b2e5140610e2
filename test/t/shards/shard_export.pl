# "paxosctl export" and "import" in a sharded store, beside a move.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2);
my $ctl = PaxosKV::Ctl->new($store->shard('b'));

sub export_keys { my (@options) = @_; return ($ctl->run('export', '--all', '-', @options))[1]; }
sub names { my ($export) = @_; return join ' ', sort $export =~ /"key":"(\w+)"/g; }

$store->query(
	'a', q{
	SELECT paxos_put(i::text, i::text, ttl => CASE WHEN i % 2 = 0 THEN interval '1 day' END, partition => 'p') FROM generate_series(100, 499) AS i;
	SELECT paxos_lease_put(paxos_lease('1 h'), 'leased', 'up');
	SELECT paxos_split('200', 'p'), paxos_split('300', 'p')});
$store->query('a', "SELECT paxos_move_range('b', 'p', '300')");

my $export = export_keys();
is(names($export), join(' ', 100 .. 499), 'an export has the keys of all shards, except for leased ones');
is(names(export_keys('--this-shard')), join(' ', 300 .. 499), '--this-shard exports one shard');

$store->query('a', "SELECT count(paxos_delete(i::text, 'p')) FROM generate_series(100, 499) AS i");
is(join('|', $ctl->run_with($export, 'import', '-')), "0||paxosctl: keys imported: 400\n", 'batches can span shards');
is($store->query('a', "SELECT count(*), count(paxos_ttl(key, 'p')) FROM paxos_prefix('', partition => 'p') WHERE key = value"),
	'400|200', '... and have TTLs');

# Both shards have the range's rows, but neither owns it.
$store->shard('b')->suspend_at(1, 'released');
my $move = $ctl->start('ranges', 'move', 'b', '200', '--partition', 'p');
$store->shard('b')->wait_until_suspended(1);
is($store->query('b', "SELECT count(*) FROM paxoskv.kv WHERE partition = 'p'"), 300, 'during a move, two shards have the same rows');
is(names(export_keys('--this-shard')), join(' ', 300 .. 499), '... but a shard exports only its own');
my $run = $ctl->start('export', '--all', '-');
$store->shard('a')->wait_for('the hold', sub { $store->query('a', q{SELECT count(*) FROM pg_stat_activity WHERE query ~ '^SELECT \S*paxos_hold_shards'}) });
$store->shard('b')->resume(1);
is(names((PaxosKV::Ctl::finish($run))[1]), join(' ', 100 .. 499), '... and an export of all shards waits, so that it has each key once');
PaxosKV::Ctl::finish($move);

done_testing();
