# Nodes and shards of 0.4.0 report less than paxos_health() asks for, which is no problem in itself.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Health;
use PaxosKV::Primary;
use PaxosKV::Shards;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

sub upgrade
{
	my ($cluster, $id) = @_;
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = undef;
	$cluster->start($id);
	$cluster->wait_until_formed;
	return $cluster->query($id, 'ALTER EXTENSION paxoskv UPDATE');
}

my $cluster = PaxosKV::Primary->new(install_path => "$released/pg", conf => "paxoskv.relay_roles = 'app'\n");
my $primary = $cluster->primary;
my ($new) = $cluster->secondaries;
upgrade($cluster, $new);
comes_to_be_healthy($cluster, $new, 'a cluster with an old primary and an old secondary is healthy');
my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
for my $ids ([ $primary, $new ], [ $new, $primary ])
{
	my $ctl = PaxosKV::Ctl->new($cluster, @$ids);
	$ctl->{program} = PaxosKV::Ctl->new($cluster, $new)->{program};
	is(($ctl->run('health'))[0], 0, "... also for paxosctl with hosts @$ids");
	like(join('|', $ctl->run('backup', '--fast', $file)), qr/^0\|\|.*backed up revision \d+$/, '... which takes a backup without complaint');
}
$cluster->kill($primary);
comes_to_report($cluster, $new, "\\w+ $primary node .* does not answer", '... until one of them is lost');
$cluster->discard;

my $store = PaxosKV::Shards->new(shards => 2, cluster => { install_path => "$released/pg" });
upgrade($store->shard('a'), 1);
comes_to_report($store->shard('a'), 1, '\Adegraded quorum With fewer than three voters.*\z', 'an old shard adds no problem');
$store->shard('b')->kill(1);
like(health_of($store->shard('a'), 1), qr/^unavailable\|\|shard/, '... until it is lost');

done_testing();
