# Nodes before 0.7.0 are refused in the handshake, both sides log the way to upgrade, and that way works (X7).

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0/pg";
plan skip_all => 'version 0.4.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $advice = 'runs paxoskv older than 0.7.0; upgrade all nodes to 0.7.0 first';
my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $released);

sub comes_to_log
{
	my ($id, $pattern, $name) = @_;
	return ok($cluster->wait_for($name, sub { slurp_file($cluster->node($id)->logfile) =~ $pattern }), $name);
}

sub upgrade
{
	my (@ids) = @_;
	$cluster->restart_with(undef, @ids);
	$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for @ids;
	return;
}

$cluster->put(1, 'apple', 'green');
$cluster->wait_until_equal;
upgrade(2);
comes_to_log(2, qr/node $_\b.*: it \Q$advice\E$/m, "the new node refuses node $_") for 1, 3;
comes_to_log($_, qr/this node \Q$advice\E$/m, "node $_ logs the advice too") for 1, 3;
$cluster->comes_to_show(2, "SELECT count(*) FROM paxoskv.nodes WHERE trouble ~ 'older than 0.7.0'", 2, 'paxoskv.nodes shows it');

$cluster->put(1, 'apple', 'yellow');
upgrade(1, 3);
$cluster->wait_until_formed;
is($cluster->get(2, 'apple'), 'yellow', 'the cluster forms again once the other nodes are upgraded together');

done_testing();
