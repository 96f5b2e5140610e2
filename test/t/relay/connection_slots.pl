# Sessions that move to their own node reuse their connection slots, and health warns of a node that has too few for the primary's (M40).

use strict;
use warnings;

use PaxosKV::Health;
use PaxosKV::Moving qw(ask);
use PaxosKV::Serving;
use Test::More;

my $slots = 10;
my $cluster = PaxosKV::Serving->moving(conf => "max_connections = 100\nsuperuser_reserved_connections = ${\ (100 - $slots)}\n");

sub open_pool { my ($id, $n) = @_; return map { $cluster->wire($id) } 1 .. $n; }
sub nodes_of { return map { ask($_, 'SHOW paxoskv.node_id') } @_; }

subtest 'relayed sessions take most slots' => sub {
	my @pool = open_pool(2, $slots - 3);
	$cluster->transfer(2);
	is_deeply([ nodes_of(@pool) ], [ (2) x @pool ], 'their node takes over, and runs all of them');
};

subtest 'sessions need a second slot, because their role has changed' => sub {
	$cluster->change('ALTER ROLE app SUPERUSER');
	my @pool = open_pool(1, $slots - 3);
	$cluster->change('ALTER ROLE app NOSUPERUSER');
	$cluster->transfer(1);
	my @ended = grep { $_ ne '1' } nodes_of(@pool);
	cmp_ok(scalar @ended, '>', 0, 'not all of them fit');
	like($_, qr/^ended .*needs a second connection slot/, '... and one that finds no slot frees its own') for @ended;
};

subtest 'a node that has fewer slots than the primary has sessions' => sub {
	$cluster->node(3)->append_conf('postgresql.conf', "superuser_reserved_connections = 96\n");
	$cluster->stop(3);
	$cluster->start(3);
	my @pool = open_pool(1, 6);
	comes_to_report($cluster, 2, 'degraded 3 connections Node 3 has only 4 connection slots, and the primary has', 'is reported');
	undef @pool;
	comes_to_be_healthy($cluster, 2, '... until they have ended');
};

done_testing();
