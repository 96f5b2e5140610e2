# paxosctl's commands for shards, and its commands for keys through a node of either shard.
use strict;
use warnings;

use JSON::PP;
use PaxosKV::Ctl;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $store = PaxosKV::Shards->new(shards => 2, join => 0);
my %ctl = map { $_ => PaxosKV::Ctl->new($store->shard($_)) } $store->names;

# "status|output|errors"
sub run { my ($shard, @arguments) = @_; return join '|', $ctl{$shard}->run(@arguments); }

# The output of a command that has to succeed.
sub out
{
	my ($shard, @arguments) = @_;
	my ($status, $out, $err) = $ctl{$shard}->run(@arguments);
	die "paxosctl @arguments: exit status $status: $err" if $status ne '0';
	chomp $out;
	return $out;
}

sub rows { return map { decode_json($_) } split /\n/, out(@_, '--json'); }
sub ranges { return join ' ', map { ($_->{start_key} // '') . ":$_->{shard}" } rows('b', 'ranges', '--partition', @_); }

sub suspend_worker
{
	my ($shard, $step) = @_;
	$store->query($shard, "ALTER SYSTEM SET paxoskv.suspend_at = '$step'");
	return $store->query($shard, 'SELECT pg_reload_conf()');
}

sub await_output
{
	my ($run, $what, $pattern) = @_;
	return $store->shard('a')->wait_for($what, sub { $run->{handle}->pump_nb; $run->{out} =~ $pattern });
}

# ---------------------------------------------------------------- adding shards

is(out('a', 'shards', '-At'), '', 'a cluster starts without shards');
unlike(out('a', 'status'), qr/shard/, '... and its status mentions none');
is(run('a', 'shards', 'add', $_, $store->addresses($_)), '0||', "shards add $_") for $store->names;
like(run('a', 'shards', 'add', "it's", $store->addresses('b')), qr/^2\|\|.*it's/s, 'an invalid name is refused');
is(join(' ', map { "$_->{name}:$_->{state}:$_->{addresses}" } rows('b', 'shards')),
	join(' ', map { "$_:active:" . $store->addresses($_) } $store->names), 'shards lists both');
like(out('b', 'status'), qr/^ b +\| active +\| +1 \|.*other_shard.*^ a +\|[^|]*\| active/ms, 'status names its shard, and the other one');
is(join(' ', map { $_->{shard} } rows('b', 'status')), 'b', '... but has only the nodes in JSON');
is($ctl{a}->complete(join ' ', $ctl{a}->command('ranges', 'move', '')), "a\nb\n", 'Tab completes shards');
like(run('a', 'shards', 'reattach', 'b'), qr/^2\|\|.*invalid shard "b"/, 'shards reattach needs addresses');

# ---------------------------------------------------------------- ranges

$store->query('a', q{SELECT paxos_put('k' || i, repeat('x', 1000), 'users') FROM generate_series(10, 49) AS i});
is(out('b', 'ranges', 'split', "k20'", '--partition', 'users'), "k20'", 'ranges split prints its key');
is(run('b', 'ranges', 'move', 'b', 'k30', '--partition', 'users'), '0||', 'ranges move');
is(ranges('users'), ":a k20':b", '... moves the range that has the key');
is(join(' ', map { $_->{keys} } rows('a', 'ranges', '--long', '--partition', 'users')), '11 29', 'ranges --long counts the keys');
like(run('a', 'ranges', 'move', 'c'), qr/^2\|\|.*"c"/, 'a move to an unknown shard is refused');

$store->query('a', q{SELECT paxos_put('job/' || i, 'new', 'jobs') FROM generate_series(1, 3) AS i});
my $watch = $ctl{b}->start('watch', 'job/1', '--partition', 'jobs');
await_output($watch, 'the first listing', qr/put job\/1 new\n/);
suspend_worker('b', 'imported');
my $move = $ctl{a}->start('ranges', 'move', 'b', '--partition', 'jobs');
$store->shard('a')->wait_for('progress', sub { out('a', 'ranges', '--partition', 'jobs', '-At') eq 'jobs|||a|b|copying|3' });
$move->{handle}->signal('INT');
like(join('|', PaxosKV::Ctl::finish($move)), qr/^3\|\|.*stopped waiting for the change, which continues/s, 'Ctrl-C ends the wait for a move');
suspend_worker('b', '');
is(run('a', 'ranges', 'move', 'b', '--partition', 'jobs'), '0||', '... and the same command waits again');
is(ranges('jobs'), ':b', '... until the partition has moved');

out('a', 'put', 'job/1', 'done', '--partition', 'jobs');
await_output($watch, 'the change after the move', qr/put job\/1 done\n/);
$watch->{handle}->signal('INT');
like((PaxosKV::Ctl::finish($watch))[1], qr/\Aclear\nput job\/1 new\nclear\n(put job\/1 new\n)?put job\/1 done\n\z/, 'a watch follows its keys to their new shard');

# ---------------------------------------------------------------- keys

for my $shard ($store->names)
{
	my @users = ('--partition', 'users');
	for my $key ('k10', 'k40')
	{
		my $revision = out($shard, 'put', $key, "via $shard", @users, '--request-id', "$shard $key");
		is(out($shard, 'get', $key, @users), "via $shard", "put and get $key through shard $shard");
		is(out($shard, 'outcome', "$shard $key"), 'applied', '... its outcome');
		like(run($shard, 'put', $key, 'next', @users, '--if-revision', $revision), qr/^0\|\d+$/m, '... a condition that holds');
		like(run($shard, 'delete', $key, @users, '--if-revision', $revision), qr/^1\|/, '... and one that does not');
	}
	is(out($shard, 'get', '--from', 'k19', '--to', 'k23', '--keys-only', '-At', @users), "k19\nk20\nk21\nk22", 'a listing spans both shards');
	my $puts = encode_json([ map { { op => 'put', partition => 'users', key => $_, value => $shard } } 'k11', 'k41' ]);
	like(run($shard, 'txn', '[]', $puts), qr/^0\|.*"succeeded": true/, 'so does a transaction');
	like(run($shard, 'watch', @users), qr/^2\|\|.*shard/s, 'a watch over both is refused');

	my $lease = out($shard, 'lease', '1 h');
	out($shard, 'put', 'leased', 'x', '--lease', $lease);
	like(run($shard, 'keep-alive', $lease), qr/^0\|/, 'a lease is renewed');
	is(out($shard, 'end', $lease) . ($ctl{$shard}->run('get', 'leased'))[0], '11', '... and ends with its key');
}

$store->query($_, "CREATE ROLE app LOGIN PASSWORD 'secret' IN ROLE paxoskv_locker") for $store->names;
my @inner = $ctl{a}->command('lock', 'report', '-d', 'options=-clock_timeout=100ms', '--', 'true');
like(run('b', '-U', 'app', 'lock', 'report', '--', 'sh', '-c', '"$@" 2>/dev/null; echo $PAXOS_TOKEN $?', 'sh', @inner),
	qr/^0\|\d+ 2\n\|\z/, 'a lock that is taken through the second shard excludes a client of the first');
is(run('a', 'lock', 'report', '--', 'true'), '0||', '... and is released');

# ---------------------------------------------------------------- rebalancing and removing

out('a', 'ranges', 'move', 'a', '--partition', 'users');
like(out('a', 'ranges', 'split', '--partition', 'users'), qr/^k[23]\d$/, 'ranges split finds the median');
is(join(' ', map { "$_->{partition}:$_->{from_shard}:$_->{to_shard}" } rows('b', 'shards', 'rebalance')), 'users:a:b', 'shards rebalance lists its move');

$store->shard('b')->stop(1);
like(out('a', 'status'), qr/^ b +\|[^|]*\| unreachable/m, 'status shows a shard that is down');
$store->shard('b')->start(1);

is(run('a', 'shards', 'remove', 'b'), '0||', 'shards remove');
is(join(' ', map { $_->{name} } rows('a', 'shards')), 'a', '... leaves one shard');
is(out('a', 'get', '--prefix', '', '--count-only', '--partition', 'users'), 40, '... which has all keys');

done_testing();
