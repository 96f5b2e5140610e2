# Backups of a sharded store, and their restores (N18).  PAXOSKV_TEST_ROUNDS sets the number of backups that are taken beside
# transfers and moves.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $rounds = $ENV{PAXOSKV_TEST_ROUNDS} // 2;
my $directory = PostgreSQL::Test::Utils::tempdir();
my $store = PaxosKV::Shards->new(shards => 2, join => 0);
my %ctl = map { $_ => PaxosKV::Ctl->new($store->shard($_)) } $store->names;

# "status|output|errors"
sub run { my ($shard, @arguments) = @_; return join '|', $ctl{$shard}->run(@arguments); }
sub run_with { my ($input, @arguments) = @_; return join '|', $ctl{a}->run_with($input, @arguments); }

sub new_clusters { return PaxosKV::Shards->new(shards => 2, join => 0); }
sub targets { my ($new) = @_; return map { "$_=" . $new->addresses($_) } reverse $new->names; }

sub discard
{
	my ($new) = @_;
	for my $cluster (map { $new->shard($_) } $new->names)
	{
		$cluster->stop(1);
		$cluster->node(1)->clean_node;
	}
	return;
}

sub suspend_worker
{
	my ($shard, $step) = @_;
	$store->query($shard, "ALTER SYSTEM SET paxoskv.suspend_at = '$step'");
	return $store->query($shard, 'SELECT pg_reload_conf()');
}

sub listing
{
	my ($of, $partition) = @_;
	return $of->query('a', "SELECT string_agg(key || '=' || value, ' ') FROM paxos_prefix('', partition => '$partition')");
}

$store->add('a');
run('a', 'backup', "$directory/alone.pxb");
$store->add('b');

# The ballast gives each shard's backup several chunks.
$store->shard($_)->node(1)->append_conf('pg_hba.conf', 'host all archiver 127.0.0.1/32 scram-sha-256') for $store->names;
$store->query($_, "SELECT pg_reload_conf(); CREATE ROLE archiver LOGIN PASSWORD 'secret' IN ROLE paxoskv_backup") for $store->names;
$store->query(
	'a', q{
	SELECT paxos_put(i::text, '100', 'bank') FROM generate_series(10, 39) AS i;
	SELECT paxos_put(i::text, repeat(md5(i::text), 1000), 'ballast') FROM generate_series(10, 39) AS i;
	SELECT paxos_split('20', 'bank'), paxos_split('30', 'bank'), paxos_split('20', 'ballast');
	SELECT paxos_move_range('b', 'bank', '30'), paxos_move_range('b', 'ballast', '20')});

# ---------------------------------------------------------------- beside transfers and moves

my $transfer = q{
	SELECT * INTO x FROM paxos_get_row((10 + floor(random() * 15))::text, 'bank');
	SELECT * INTO y FROM paxos_get_row((25 + floor(random() * 15))::text, 'bank');
	PERFORM paxos_txn(
		jsonb_build_array(
			jsonb_build_object('partition', 'bank', 'key', x.key, 'revision', x.revision),
			jsonb_build_object('partition', 'bank', 'key', y.key, 'revision', y.revision)),
		jsonb_build_array(
			jsonb_build_object('op', 'put', 'partition', 'bank', 'key', x.key, 'value', x.value::int - n),
			jsonb_build_object('op', 'put', 'partition', 'bank', 'key', y.key, 'value', y.value::int + n)),
		'[]')};
my $move = q{PERFORM paxos_move_range(CASE n % 2 WHEN 0 THEN 'a' ELSE 'b' END, 'bank', '20')};

sub repeat_until_stopped
{
	my ($shard, $statements) = @_;
	my $client = $store->shard($shard)->patient_client(1);
	$client->send(
		"DO \$\$ DECLARE x record; y record; n int = 0; BEGIN
			WHILE paxos_get('stop') IS NULL LOOP n = n + 1; $statements; END LOOP; END \$\$");
	return $client;
}

sub wait_for_change
{
	my ($what, $sql) = @_;
	my $before = $store->query('a', $sql);
	return $store->shard('a')->wait_for($what, sub { $store->query('a', $sql) ne $before });
}

my @clients = (repeat_until_stopped('a', $move), map { repeat_until_stopped($_, $transfer) } qw(a b a b));
for my $round (1 .. $rounds)
{
	wait_for_change('a move', q{SELECT shard FROM paxoskv.ranges WHERE partition = 'bank' AND start_key = '20'});
	wait_for_change('a transfer', q{SELECT max(revision) FROM paxos_range('30', partition => 'bank')});
	like(
		run($round % 2 ? 'b' : 'a', '-U', 'archiver', 'backup', "$directory/$round.pxb"),
		qr/^0\|\|.*backed up shard a at slot \d+\n.*backed up shard b at slot \d+\n\z/s,
		"backup $round beside transfers and moves");
}
$store->query('a', q{SELECT paxos_put('stop', '')});
is(join(' ', map { $_->await->{state} } @clients), join(' ', ('00000') x @clients), 'no transfer or move failed');

sub check_bank
{
	my ($new, $name) = @_;
	$new->wait_until_settled;
	is($new->query('b', q{SELECT count(*), sum(value::int) FROM paxos_prefix('', partition => 'bank')}), '30|3000', "$name keeps the total");
	my @keys = map { split /\n/, $new->query($_, q{SELECT key FROM paxoskv.kv WHERE partition = 'bank'}) } $new->names;
	return is(join(' ', sort @keys), join(' ', 10 .. 39), '... and has each key once');
}

for my $round (2 .. $rounds)
{
	my $new = new_clusters();
	like(
		run('a', 'restore', "$directory/$round.pxb", targets($new)),
		qr/^0\|restored shard b at slot \d+, state hash \w+\nrestored shard a .*the store is open/s,
		"backup $round is restored");
	check_bank($new, 'it');
	discard($new);
}

# ---------------------------------------------------------------- the file

my $file = "$directory/1.pxb";
my $bytes = slurp_file($file);
like(run('a', 'backup', '--verify', $file), qr/^0\|verified shard a at slot \d+, state hash \w+\nverified shard b /, '--verify');
like(run('a', 'backup', '--verify', '--restore', $file), qr/^0\|verified shard a .*compared.*verified shard b .*compared/s, '... with --restore');
like(run('a', 'backup', '--list', $file, '-At'), qr/^a\|keys\|[1-9].*^b\|keys\|[1-9]/ms, '--list');
like(run_with(substr($bytes, 0, -1), 'backup', '--verify', '-'), qr/^1\|\|.*truncated/s, 'a truncated file does not verify');
like(run('a', 'restore', $file, '--dry-run'), qr/^0\|would restore shard a .*\nwould restore shard b /, '--dry-run');

# ---------------------------------------------------------------- a backup with an unfinished copy

# Shard b has copied the keys, and has not heard of the changes that follow.
$store->query('a', q{SELECT paxos_put(k, 'copied', 'docs') FROM unnest('{changed,deleted,kept}'::text[]) AS k});
suspend_worker('b', 'imported');
my $mover = $store->shard('a')->patient_client(1);
$mover->send(q{SELECT paxos_move_range('b', 'docs')});
$store->shard('b')->wait_for('the copy', sub { $store->query('b', q{SELECT count(*) FROM paxoskv.kv WHERE partition = 'docs'}) == 3 });
$store->query('a', q{SELECT paxos_put('changed', 'later', 'docs'), paxos_delete('deleted', 'docs')});
my ($status, $piped) = $ctl{b}->run('backup', '-');
is($status, 0, 'a backup to standard output, during a move');
append_to_file(my $moving = "$directory/moving.pxb", $piped);
suspend_worker('b', '');
is($mover->await->{state}, '00000', '... which then completes');

$store->query(
	'a', q{
	SELECT paxos_split('k', 'docs');
	SELECT paxos_move_range('a', 'docs', 'k');
	SELECT paxos_put(k, 'mistake', 'docs') FROM unnest('{added,changed,more}'::text[]) AS k;
	SELECT paxos_lease_put(paxos_lease('1 h'), 'leased', 'x', 'docs')});
like(
	run('b', 'restore', $moving, '--partition', 'docs'),
	qr/^0\|restored the keys as of 2.*0 to insert, 1 to update, 2 to delete/s,
	'a partition is restored into the running store');
is(listing($store, 'docs'), 'changed=later kept=copied leased=x', '... from its owner, and to its new owners');
$store->query('a', q{SELECT paxos_put('changed', 'later', partition => 'docs', ttl => '1 h')});
like(run('b', 'restore', $moving, '--partition', 'docs'), qr/^0\|.*0 to insert, 1 to update/s, "... with the TTLs of another shard's keys");

# A restore reads the keys of the shards later than the rows that attach them to their leases.
my $writer = $store->shard('a')->patient_client(1);
$writer->send(q{DO $$BEGIN WHILE paxos_get('restored') IS NULL LOOP
	PERFORM paxos_lease_put(paxos_lease('1 h'), key, 'x', 'docs') FROM unnest(ARRAY['leased', 'new' || random()]) AS key; END LOOP; END$$});
like(run('a', 'restore', $moving, '--partition', 'docs'), qr/^0\|.* 0 to delete/s, 'leased keys that are written or created meanwhile are left alone') for 1 .. 5;
$store->query('a', q{SELECT paxos_put('restored', '')});
$writer->await;
$store->query('a', q{SELECT paxos_delete('restored'), paxos_delete_prefix('new', 'docs')});

# ---------------------------------------------------------------- refused and interrupted restores

my $new = new_clusters();
my ($to_b, $to_a) = targets($new);
my $nowhere = "$ENV{TMPDIR}:1";
$new->query('b', q{SELECT paxos_put('x', 'y')});
for my $case (
	[ 'no addresses', [], qr/restore FILE a=ADDRESSES b=ADDRESSES/ ],
	[ 'a missing shard', [$to_a], qr/each of its shards needs an empty cluster/ ],
	[ 'an unknown shard', [ $to_a, "c=$nowhere" ], qr/no shard "c"/ ],
	[ 'a repeated shard', [ $to_a, $to_a ], qr/more than once/ ],
	[ 'invalid addresses', [ $to_a, 'b=x,,y' ], qr/invalid shard addresses/ ],
	[ 'an address that does not answer', [ $to_a, "$to_b,$nowhere" ], qr/failed.*cannot restore shard "b"/s ],
	[ 'addresses of two clusters', [ "$to_a," . $new->addresses('b'), $to_b ], qr/different clusters/ ],
	[ 'one cluster for two shards', [ $to_a, 'b=' . $new->addresses('a') ], qr/same cluster/ ],
	[ 'a cluster with keys', [ $to_a, $to_b ], qr/holds data/ ],
	[ 'a shard of a running store', [ $to_a, 'b=' . $store->addresses('b') ], qr/already shard "b"/ ])
{
	my ($name, $targets, $pattern) = @$case;
	like(run('a', 'restore', $file, @$targets), qr/^2\|\|.*$pattern/s, "a restore is refused for $name");
}
is($new->query('a', 'SELECT paxos_sync() < 100'), 't', '... and has left the clusters open');
$new->query('b', q{SELECT paxos_delete('x')});

like(run_with(substr($bytes, 0, -1), 'restore', '-', $to_a, $to_b), qr/^2\|\|.*Run the same command again/s, 'a restore from a truncated pipe fails');
is(join(' ', map { $new->try($_, q{SELECT paxos_get('10', 'bank')})->{state} } $new->names), '55000 55000', '... and serves nothing');

# This leaves the same state as an interruption between the commits of two shards.
my $detached = PaxosKV::Ctl->new($new->shard('b'));
like(join('|', $detached->run('restore', $file, '--shard', 'b')), qr/^0\|restored shard b /, 'one shard is restored');
like(join('|', $detached->run(@$_)), qr/^2\|\|.*detached/s, "... and does not lead $_->[0] to the original store")
  for [ 'backup', "$directory/original.pxb" ], [ 'restore', $file, '--partition', 'docs' ], [ 'lock', 'x', '--', 'true' ];
like(run('a', 'restore', $moving, $to_a, $to_b), qr/^2\|\|.*not from this backup/s, 'another backup cannot complete it');
like(run_with($piped, 'restore', '-', $to_a, $to_b), qr/^2\|\|.*not from this backup/s, '... even through a pipe');
like(run_with($bytes, 'restore', '-', $to_a, $to_b), qr/^0\|restored shard a [^\n]*\n\|.*b has already been restored/s, 'the same backup does');
check_bank($new, 'the repeated restore');
discard($new);

# ---------------------------------------------------------------- an archive of one shard

my $archiver = $ctl{b}->start('archive', "$directory/archive");
$store->shard('b')->wait_for('the archiver', sub { $archiver->{handle}->pump_nb; $archiver->{err} =~ /HINT/ });
$store->shard('b')->wait_for('the base backup', sub { () = glob "$directory/archive/*.pxb" });
$store->query('b', q{SELECT paxos_txn('[{"partition": "bank", "key": "39", "exists": true}]',
	'[{"op": "put", "partition": "bank", "key": "checked", "value": 0}]', '[]')});
my $found;
$store->shard('b')->wait_for('the archived write', sub { ($found = run('b', 'log', '-At', '--archive', "$directory/archive")) =~ /\|checked\|/ });
like($found, qr/\|conditional put\|bank\|checked\|/, 'a search points out the condition of a command that shares holds');
$archiver->{handle}->signal('TERM');
like(join('|', PaxosKV::Ctl::finish($archiver)), qr/^0\|\|.*only this shard.*no common point in time/s, 'the archiver says that it covers one shard');
$store->query('a', q{SELECT paxos_put(k, 'new', 'docs') FROM unnest('{changed,kept}'::text[]) AS k});
like(run('a', 'restore', "$directory/archive", '--partition', 'docs'), qr/^0\|restored the keys as of slot/, 'keys are restored from its archive');
is(listing($store, 'docs'), 'changed=later kept=new leased=x', '... and those of the other shard are left alone');

# ---------------------------------------------------------------- a lost shard

$store->query('a', "SELECT paxos_add_shard('b', '$nowhere," . $store->addresses('b') . "')");
like(run('a', 'backup', $file), qr/^0\|/, "a backup tries a shard's next address");
like(run('a', 'backup', $file, '--consistency', 'local'), qr/^2\|\|.*--this-shard/s, '... but needs a majority');
like(run('a', 'backup', $file, 'b=' . $store->addresses('b')), qr/^0\|/, 'addresses can be overridden');
like(run('a', 'backup', $file, 'b=' . $store->addresses('a')), qr/^2\|\|.*another cluster answers/s, '... but not with those of another shard');
like(run('a', 'backup', $file, "c=$nowhere"), qr/^2\|\|.*no shard "c"/s, '... or for an unknown one');
$store->query('a', q{SELECT paxos_put(k, 'after', 'docs') FROM unnest('{changed,kept}'::text[]) AS k});
$store->shard('b')->stop(1);
like(run('a', 'backup', "$directory/failed.pxb"), qr/^2\|\|.*could not back up shard "b"/s, 'a backup fails while a shard is down');
is(join(' ', glob "$directory/failed*"), '', '... and leaves no file');
like(run('a', 'backup', "$directory/a.pxb", '--this-shard'), qr/^0\|\|.*only this shard/, '--this-shard still works');

like(
	join('|', PaxosKV::Ctl->new($store->new_cluster('b'))->run('restore', $file, '--shard', 'b')),
	qr/^0\|restored shard b .*WARNING.*go back in time.*shards add b/s,
	'the lost shard is restored alone, with a warning');
like(run('a', 'shards', 'add', 'b', $store->addresses('b')), qr/^0\|/, '... and added again');
is(listing($store, 'docs'), 'changed=later kept=after leased=x', '... with its keys as of the backup');

# ---------------------------------------------------------------- a lost first shard

# Returns the cluster that is replaced.
sub restore_first
{
	my ($backup, $through) = @_;
	my $lost = $store->shard('a');
	$lost->stop(1);
	PaxosKV::Ctl->new($store->new_cluster('a'))->run('restore', $backup, '--shard', 'a');
	like($store->try('a', "SELECT paxos_add_shard('a', '" . $store->addresses('a') . "')")->{err}, qr/55000.*on another shard/s,
		'a first shard that knows no other does not reattach itself') if $through ne 'a';
	is($store->try($through, "SELECT paxos_add_shard('a', '" . $store->addresses('a') . "')")->{err}, '', "the first shard is reattached through $through");
	return $lost;
}

my $lock = q{SELECT paxos_lock('fence', '1 h')};
run('a', 'backup', "$directory/first.pxb");
$store->query('b', q{CREATE ROLE app IN ROLE paxoskv_reader; SELECT paxos_restrict('docs')});
restore_first("$directory/first.pxb", 'a');
is($store->try('b', "SET ROLE app; SELECT paxos_get('$_', 'docs')")->{state}, '42501', "... and a later restriction still protects key $_")
  for qw(changed kept);
my $token = $store->query('a', $lock);
my ($first_address, $old_id) = ($store->addresses('a'), $store->query('a', 'SELECT paxos_request_id(expires => true)'));
my $replaced = restore_first("$directory/alone.pxb", 'b');
is($store->query('a', q{SELECT paxoskv.owns('docs', 'changed')}), 'f', '... and leaves the ranges of the later shard alone');
cmp_ok($store->query('a', $lock), '>', $token, '... and its fencing tokens rise even after a second restore');

$store->query('a', q{SELECT paxos_put('k', 'new')});
$replaced->start(1);
$replaced->comes_to_show(1, 'SELECT state FROM paxoskv.stat_shard', 'detached', 'a replaced first shard that comes back detaches itself');
is($store->query('b', q{SELECT paxos_get('k')}), 'new', '... and the other shard stays with its replacement');

$store->shard('a')->stop(1);
$store->query('b', "SELECT paxos_add_shard('a', '$first_address')");
my $put = "SELECT paxos_put('k', 'again', request_id => %s)";
is($replaced->try(1, sprintf $put, "'$old_id'")->{state}, '72KV1', 'if it takes its place back, it refuses an ID that the replacement may have applied');
ok($replaced->try(1, sprintf $put, 'paxos_request_id(expires => true)')->{ok}, '... but not a new one');

done_testing();
