# Two shards of 0.4.0 are upgraded to 0.7.0, and then to this version one after the other.  Forwarded calls, transactions, moves, grants
# and quotas work between the versions, and a backup that 0.4.0 took of both shards is restored into new clusters.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $previous = "$ENV{TESTDIR}/released/0.7.0/pg";
my $backup = PostgreSQL::Test::Utils::tempdir() . '/old.pxb';
my $store = PaxosKV::Shards->new(cluster => { install_path => "$released/pg" });

sub create_role { $store->query($_, 'CREATE ROLE app IN ROLE paxoskv_writer') for $store->names; return; }

# Restarts a shard with the programs in $path, or with the current ones.
sub restart_with
{
	my ($name, $path) = @_;
	my $shard = $store->shard($name);
	$shard->restart_with($path, 1);
	return $shard->wait_until_formed;
}

my $values = q{SELECT paxos_get('k', 'in a'), paxos_get('k', 'in b'), paxos_get('k', 'moving')};
my $first_put = q{SELECT paxos_put('k', 'first', 'moving', 'put by 0.4.0')};
my $first_revision;

sub work
{
	my ($when) = @_;
	return subtest $when => sub {
		for my $name ('b', 'a')
		{
			my $puts = join ',', map { qq({"op": "put", "partition": "in $_", "key": "k", "value": "$when $name"}) } $store->names;
			$store->query($name, "SELECT paxos_txn('[]', '[$puts]', '[]')");
			is($store->query($_, $values), "$when $name|$when $name|first", "shard $_ reads a transaction through shard $name")
			  for $store->names;

			$store->query($name, "SELECT paxos_move_range('$name', 'moving')");
			is($store->query($name, q{SELECT value FROM paxoskv.owned_keys WHERE partition = 'moving'}),
				'first', "a range moves to shard $name");
			is($store->query($name, $first_put), $first_revision, '... which recognizes the old request ID');

			is($store->query($_, "SELECT kind, key FROM paxos_watch(NULL, 'k', partition => 'in $name') LIMIT 2"), "clear|\nput|k", "shard $_ lists keys with a LIMIT")
			  for $store->names;

			is($store->query($_, "SELECT key FROM paxos_range(partition => 'split') ORDER BY key DESC LIMIT 4") =~ tr/\n//dr,
				'6543', "shard $_ reads the last keys of a split partition")
			  for $store->names;
			is($store->query($name, "SELECT key FROM paxos_range(partition => 'split') WHERE key IN ('2', '5')"), "2\n5", '... and listed ones');

			my @states = map { $store->shard($name)->answer(1, "SET ROLE app; SELECT paxos_put('$_', 'x', 'config')")->{state} }
			  qw(app/1 other app/2);
			is("@states", '00000 42501 53400', "the grant and the quota apply through shard $name");
		}
		$store->wait_until_settled;
	};
}

create_role();
$store->query(
	'a', q{
	SELECT paxos_move_range('b', 'in b');
	SELECT paxos_move_range('b', 'config');
	SELECT paxos_batch('{1,2,3,4,5,6}', '{1,2,3,4,5,6}', 'split');
	SELECT paxos_split('4', 'split');
	SELECT paxos_move_range('b', 'split', '4');
	SELECT paxos_restrict('config');
	SELECT paxos_grant('app', 'read, write', 'config', 'app/');
	SELECT paxos_set_quota('config', max_keys => 1)});
$first_revision = $store->query('a', $first_put);
work('both shards old');

my $old_ctl = PaxosKV::Ctl->new($store->shard('a'));
is(($old_ctl->run('--version'))[1], "paxosctl 0.4.0\n", 'the client is that of the release');
like(join(' ', $old_ctl->run('backup', '--fast', $backup)), qr/^0 /, 'it backs up both shards');
my $backed_up = $store->query('a', $values);

# An administrator installs the new package, but forgets the restart.  Other tests share the installation, so this uses a copy.
{
	my $copy = PostgreSQL::Test::Utils::tempdir() . '/pg';
	system_or_bail('cp', '-a', "$released/pg", $copy);
	restart_with('b', $copy);
	my ($new_share) = run_command([ 'pg_config', '--sharedir' ]);
	system_or_bail('cp', glob("$new_share/extension/paxoskv*"), $store->shard('b')->node(1)->config_data('--sharedir') . '/extension');
	like($store->try('b', 'ALTER EXTENSION paxoskv UPDATE')->{err},
		qr/55000: .*Restart the server/s, 'the update is refused while the old library is loaded');
}

for my $name ($store->names)
{
	restart_with($name, $previous);
	$store->query($name, 'ALTER EXTENSION paxoskv UPDATE');
}

# The first shard keeps the directory and the grants, so both orders matter.
restart_with('a');
work('only the first shard new');
restart_with('a', $previous);
restart_with('b');
$store->query('b', 'ALTER EXTENSION paxoskv UPDATE');
work('only the second shard new');
is($store->query('b', q{SELECT paxos_increment('n', 1, 'in a')}), 1, 'the old shard takes an increment');
is($store->query('b', q{SELECT paxos_increment('n', 1, 'in a', paxos_request_id(expires => true))}), 2, '... and a request ID that expires');

# O7: the source may have applied and forgotten this ID.  The destination's revisions are far ahead, so the move does not raise them.
$store->query('a', q{SELECT paxos_put('filler', 'x', 'in a') FROM generate_series(1, 1000)});
$store->query('b', q{SELECT paxos_move_range('b', 'moving')});
$store->wait_until_settled;
my $before_move = $store->query('b', 'SELECT paxos_request_id(expires => true)');
$store->query('b', q{SELECT paxos_move_range('a', 'moving')});
$store->wait_until_settled;
restart_with('a');
$store->query('a', 'ALTER EXTENSION paxoskv UPDATE');
is($store->try('b', "SELECT paxos_put('late', 'x', 'moving', '$before_move')")->{state},
	'72KV1', 'an upgraded shard refuses an ID from before a move that it made under 0.7.0');
work('both shards new');
$store->shard($_)->stop(1) for $store->names;

$store = PaxosKV::Shards->new(join => 0);
create_role();
my @targets = map { "$_=" . $store->addresses($_) } $store->names;
like(join(' ', PaxosKV::Ctl->new($store->shard('a'))->run('restore', $backup, @targets)), qr/^0 /, 'the backup of 0.4.0 is restored');
is($store->query('b', $values), $backed_up, '... with the keys of both shards');
work('restored');

done_testing();
