# Sessions move between nodes of 0.5.0 and of this version, in both directions and through relays of either version.

use strict;
use warnings;

use PaxosKV::Moving qw(check);
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.5.0";
plan skip_all => 'version 0.5.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

# Node 1 keeps the old version, and node 3 the old extension.
my $cluster = PaxosKV::Moving->new(install_path => "$released/pg");
for my $id (2, 3)
{
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	$cluster->wait_until_formed;
}

my %moves = (
	'a session moves' => {
		before => [ "SET a.b = 'kept'", 'PREPARE p AS SELECT 7', 'INSERT INTO t VALUES (<#>)' ],
		after => [ 'SHOW a.b' => 'kept', 'EXECUTE p' => 7 ],
		rows => 1
	});

my @sessions = $cluster->sessions([ 1, 2, 3 ], %moves);
$cluster->query(2, 'ALTER EXTENSION paxoskv UPDATE');
$cluster->comes_to_show(2, 'SHOW local_preload_libraries', 'paxoskv_login_guard', 'the login guard is added under open sessions');
$cluster->transfer(2);
check('from an old primary', @sessions);

$cluster->query(2, "ALTER DATABASE postgres SET work_mem = '5MB'");
$cluster->query(1, 'SELECT paxos_sync()');
is($cluster->query(1, 'SHOW local_preload_libraries'), '', 'the guard does not reach the old node');
@sessions = $cluster->sessions([ 1, 2, 3 ], %moves);
$cluster->transfer(1);
check('to an old primary', @sessions);

is($cluster->agreeing(1), 3, 'all nodes agree');
@sessions = $cluster->sessions([ 2, 3 ], %moves,
	'a commit is reported once' => { chosen => 'INSERT INTO t VALUES (<#>)', answer => 'INSERT 0 1', rows => 1 });
$cluster->crash(1, @sessions);
check('after the crash of an old primary', @sessions);

done_testing();
