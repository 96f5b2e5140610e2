# A session moves unless its relay, its old primary or its new primary runs 0.4.0.  Then it ends, as it did in that version.

use strict;
use warnings;

use PaxosKV::Moving qw(check);
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

# Node 1 keeps the old version, and node 3 the old extension.
my $cluster = PaxosKV::Moving->new(install_path => "$released/pg");
for my $id (2, 3)
{
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	$cluster->wait_until_formed;
}
$cluster->query(2, 'ALTER EXTENSION paxoskv UPDATE');

# The writes put a ticket and a mark into the log, which the old node has to apply.
sub sessions
{
	my ($ids, $name, $outcome) = @_;
	my @before = ("SET a.b = 'kept'", 'INSERT INTO t VALUES (<#>)', "SELECT paxos_put('<#>', '')");
	return $cluster->sessions($ids, $name => { before => \@before, after => [ 'SHOW a.b' => $outcome ], rows => 1 });
}

my @sessions = sessions([ 1, 2, 3 ], 'a session ends', qr/^ended 57P01/);
$cluster->transfer(2);
check('from an old primary', @sessions);

@sessions = (sessions([1], 'a session of an old relay ends', qr/^ended 57P01/), sessions([ 2, 3 ], 'a session moves', 'kept'));
$cluster->comes_to_show(
	2, "SELECT reason FROM paxoskv.pinned_sessions WHERE usename = 'app'",
	"The relaying node's version of paxoskv cannot move sessions.",
	'paxoskv.pinned_sessions shows the old relay');
$cluster->transfer(3);
check('between new primaries', @sessions);

@sessions = sessions([ 2, 3 ], 'a session ends', qr/^ended 57P01: .*version of paxoskv cannot move sessions/);
$cluster->transfer(1);
check('to an old primary', @sessions);

@sessions = $cluster->sessions([ 2, 3 ],
	'a commit is not repeated' => { chosen => 'INSERT INTO t VALUES (<#>)', answer => qr/^ended 08006: .*outcome is unknown/, rows => 1 });
is($cluster->agreeing(1), 3, 'all nodes agree');
$cluster->crash(1, @sessions);
check('after the crash of an old primary', @sessions);

done_testing();
