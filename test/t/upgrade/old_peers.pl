# Nodes before 0.5.0 are refused in the handshake, both sides log the way to upgrade, and that way works (X7).

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my %released = map { $_ => "$ENV{TESTDIR}/released/$_/pg" } qw(0.2.0 0.3.0 0.4.0 0.5.0);
plan skip_all => 'the releases were not built: test/upgrade/make-released' if grep { !-x "$_/bin/postgres" } values %released;

my $advice = 'runs paxoskv older than 0.5.0; upgrade all nodes to 0.5.0 first, or stop all nodes and upgrade them together';

sub comes_to_log
{
	my ($cluster, $id, $pattern, $name) = @_;
	return ok($cluster->wait_for($name, sub { slurp_file($cluster->node($id)->logfile) =~ $pattern }), $name);
}

for my $version (qw(0.2.0 0.3.0 0.4.0))
{
	subtest "one node of $version is upgraded too far" => sub {
		my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => $released{$version});
		$cluster->put(1, 'apple', 'green');
		$cluster->wait_until_equal;
		$cluster->restart_with(undef, 2);
		comes_to_log($cluster, 2, qr/node $_\b.*: it \Q$advice\E$/m, "the new node refuses node $_") for 1, 3;
		comes_to_log($cluster, $_, qr/this node \Q$advice\E$/m, "node $_ logs the advice too") for 1, 3;
		$cluster->comes_to_show(2, "SELECT count(*) FROM paxoskv.nodes WHERE trouble ~ 'older than 0.5.0'", 2, 'paxoskv.nodes shows it');

		$cluster->restart_with($released{'0.5.0'}, 1);
		$cluster->comes_to_show(1, 'SELECT count(*) FROM paxoskv.nodes WHERE connected AND NOT self', 2, 'a node of 0.5.0 connects to both');
		comes_to_log($cluster, 3, qr/node 2 .*(?:by way of|relayed through) node 1/, '... and offers to relay') if $version ne '0.2.0';
		is($cluster->query(2, 'SELECT connected FROM paxoskv.nodes WHERE node_id = 3'), 'f', '... but the new node does not hear the old one');

		$cluster->restart_with($released{'0.5.0'}, $_) for 2, 3;
		$cluster->wait_until_formed;
		$cluster->put(2, 'apple', 'yellow');
		is($cluster->get(3, 'apple'), 'yellow', 'the new node goes back to 0.5.0, and the upgrade to that is completed');
		$cluster->discard;
	};
}

done_testing();
