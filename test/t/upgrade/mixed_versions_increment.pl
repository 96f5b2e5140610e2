# A node of 0.4.0 would stop at an increment, so increments are refused while one is a member.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Cluster->new(nodes => 3, install_path => "$released/pg");

sub upgrade
{
	my ($id) = @_;
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	return $cluster->wait_until_formed;
}

my $txn = q{paxos_txn('[]', '[]', '[{"op": "increment", "key": "n"}]')};
upgrade($_) for 1, 2;
$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for 1, 2;
like($cluster->try(1, "SELECT $_")->{err}, qr/55000: node 3 is not known to support increments/, "$_ is refused")
  for q{paxos_increment('n')}, $txn;

upgrade(3);
like($cluster->try(3, "SELECT $txn")->{err}, qr/55000: .*ALTER EXTENSION/s, 'a node that could still be downgraded does not begin');
is($cluster->query(1, q{SET ROLE paxoskv_writer; SELECT paxos_increment('n')}), 1, 'after the upgrade, a writer can increment');
$cluster->stop(3);
is($cluster->query(2, q{SELECT paxos_increment('n')}), 2, '... even while a node is down');

done_testing();
