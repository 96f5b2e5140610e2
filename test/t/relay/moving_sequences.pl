# A switchover repeats no sequence number.  With the logical engine, a session that survives a failover draws none twice either (M19).
# In physical mode that holds for committed numbers, as after a crash of any server.

use strict;
use warnings;

use PaxosKV::Moving qw(ask check);
use PaxosKV::Serving qw(PHYSICAL);
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Serving->moving;
$cluster->change(join '', map { "CREATE SEQUENCE $_; GRANT USAGE ON $_ TO app;" } 'blocks', 'stopped', map { "s$_" } 100 .. 105);
$cluster->change(q{ALTER SEQUENCE blocks INCREMENT 50; CREATE SEQUENCE "do'wn" INCREMENT -1 CACHE 5; GRANT USAGE ON "do'wn" TO app});

# The first commit of a term carries all sequences, so it must be over before any number is drawn.
sub transfer { $cluster->transfer($_[0]); return PHYSICAL || $cluster->agreeing($_[0]); }

# PostgreSQL logs 32 numbers ahead, and a standby continues after those.
my $skipped = PHYSICAL ? 32 : 0;

sub draw_and_leave
{
	my ($id, $sequence) = @_;
	return $cluster->query($id, "BEGIN; SELECT nextval('$sequence'); ROLLBACK");
}

transfer(1);
is(draw_and_leave(1, 'blocks'), 1, 'a transaction draws a number, and rolls back');
transfer(2);
is(draw_and_leave(2, 'blocks'), 51 + 50 * $skipped, 'the next primary continues after a transfer');

draw_and_leave(2, 'stopped');
$cluster->stop(2);
is(ask($cluster->wire(3), "SELECT nextval('stopped')"), 2 + $skipped, '... and after a shutdown');
$cluster->start(2);
transfer(1);

my $draw = "SELECT nextval('s<#>')";
my $down = q{SELECT nextval('"do''wn"')};
my @committed = $cluster->sessions([3], 'a committed number' => { before => [ 'BEGIN', $draw, 'COMMIT' ], after => [ $draw => 2 + $skipped ] });
if (PHYSICAL)
{
	$cluster->kill(1);
	check('after a crash', @committed);
	done_testing();
	exit;
}

my @sessions = $cluster->sessions(
	[3],
	'a rolled-back number' => { before => ["BEGIN; $draw; ROLLBACK"], after => [ 'SELECT lastval()' => '55000', $draw => 2 ] },
	'an open transaction' => { before => [ 'BEGIN', $draw, $draw ], after => [ COMMIT => '40001', $draw => 3 ] },
	'a descending sequence with a cache' => { before => [ 'BEGIN', $down, 'ROLLBACK' ], after => [ $down => -6 ] });
my ($failed) = $cluster->sessions([3], 'a failed request' => { after => [ $draw => 2 ] });
my ($aborted) = $cluster->sessions([3], 'a transaction that is still aborted' => { before => ['BEGIN'], answer => qr/^ended .*state may have changed/ });
is(ask($_, "$draw; SELECT 1 / 0"), '22012', 'a request fails after it has returned a number') for $failed, $aborted;
$cluster->kill(1);
check('after a crash', @committed, @sessions, $failed, $aborted);

$cluster->start(1);
transfer(1);
my $stale = $cluster->wire(3);
is(ask($stale, "BEGIN; SELECT nextval('blocks'); ROLLBACK"), 101, 'a session rolls back a number, and stays idle');
$cluster->change('ALTER SEQUENCE blocks RESTART');
$cluster->kill(1);
ask($stale, 'SELECT 1');
is(ask($cluster->wire(3), "SELECT nextval('blocks')"), 1, '... which does not undo a later restart of the sequence at a failover');

done_testing();
