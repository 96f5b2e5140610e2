# In physical mode, nodes of 0.7.0 and of this version relay to each other, and sessions move between them in both directions.

use strict;
use warnings;

use PaxosKV::Moving qw(ask check);
use PaxosKV::Physical;
use PaxosKV::Wire qw(message parse prepared query statement sync);
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

# Nodes 1 and 2 keep the old version.
my $cluster = PaxosKV::Physical->new(nodes => 4, install_path => $released);
$cluster->change('CREATE ROLE reader ROLE app');
$cluster->restart_with(undef, $_), $cluster->settle for 3, 4;

my $insert = 'INSERT INTO t VALUES (<#>)';
my @moves = (
	'a role, a setting and a statement' => {
		before => [ "SET a.b = 'kept'; PREPARE p AS SELECT 7", $insert, 'SET ROLE reader' ],
		after => [ 'SHOW a.b; EXECUTE p; SELECT current_user' => 'kept, 7, reader', "SELECT repeat('x', 200000)" => 'x' x 200000 ],
		rows => 1
	});

sub flushes
{
	my ($id, $when) = @_;
	my $wire = $cluster->wire($id);
	$wire->send(parse('p', 'SELECT 1'), message('D', "Sp\0"), message('H', ''));
	is($wire->await('T')->{types} . ask($wire, prepared('p') . sync()), '1t1', "$when: a Flush through node $id");
	$wire->send(query('SELECT pg_terminate_backend(pg_backend_pid())'));
	return like($wire->await->{message}, qr/administrator command/, '... and a fatal error');
}

my @sessions = $cluster->sessions([ 2, 4 ], @moves);
flushes($_, 'an old primary') for 2, 4;
$cluster->transfer(3);
check('from an old primary', @sessions);
flushes($_, 'a new primary') for 2, 4;
$cluster->settle;
$cluster->transfer(1);
check('to an old primary', @sessions);

for my $primary (1, 3)
{
	$cluster->settle;
	$cluster->transfer($primary);
	$cluster->settle;
	@sessions = $cluster->sessions(
		[ 2, 4 ], @moves,
		'a commit that has arrived' => { chosen => statement("$insert RETURNING n") . sync(), answer => '<#>', rows => 1 },
		'... or has not' => { unsent => $insert, answer => 'INSERT 0 1', rows => 1 });
	$cluster->crash($primary, @sessions);
	check("after a crash of node $primary", @sessions);
	$cluster->start($primary);
}

done_testing();
