# A switchover repeats no sequence number, and a failover no committed one, as after a crash of any server.

use strict;
use warnings;

use PaxosKV::Moving qw(ask check);
use PaxosKV::Serving;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Serving->moving;
$cluster->change(join '', map { "CREATE SEQUENCE $_; GRANT USAGE ON $_ TO app;" } 'blocks', 'stopped', 's100');
$cluster->change('ALTER SEQUENCE blocks INCREMENT 50');

# PostgreSQL logs 32 numbers ahead, and a standby continues after those.
my $skipped = 32;

sub draw_and_leave
{
	my ($id, $sequence) = @_;
	return $cluster->query($id, "BEGIN; SELECT nextval('$sequence'); ROLLBACK");
}

is(draw_and_leave(1, 'blocks'), 1, 'a transaction draws a number, and rolls back');
$cluster->transfer(2);
is(draw_and_leave(2, 'blocks'), 51 + 50 * $skipped, 'the next primary continues after a transfer');

draw_and_leave(2, 'stopped');
$cluster->stop(2);
is(ask($cluster->wire(3), "SELECT nextval('stopped')"), 2 + $skipped, '... and after a shutdown');
$cluster->start(2);
$cluster->transfer(1);

my $draw = "SELECT nextval('s<#>')";
my @committed = $cluster->sessions([3], 'a committed number' => { before => [ 'BEGIN', $draw, 'COMMIT' ], after => [ $draw => 2 + $skipped ] });
$cluster->kill(1);
check('after a crash', @committed);

done_testing();
