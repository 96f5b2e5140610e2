# Version 0.3.0 would ignore grants and quotas, and stop at a range delete, so they wait until all members are upgraded (V7).

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.3.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Cluster->new(nodes => 3, start => 0);
$cluster->node(3)->{_install_path} = "$released/pg";
$cluster->start($cluster->ids);
$cluster->create_extension($_) for $cluster->ids;
$cluster->wait_until_formed;

my @calls = (q{paxos_grant('public', 'read', 'team')}, q{paxos_restrict('team')}, q{paxos_set_quota('team', 100)},
	q{paxos_delete_prefix('a')}, q{paxos_txn('[]', '[{"op": "delete_range", "end_key": "a"}]', '[]')});
for my $call (@calls)
{
	like($cluster->answer(1, "SELECT $call")->{err}, qr/55000: node 3 is not known to support .*older version/s, "$call is refused");
}
$cluster->query(1, q{SELECT paxos_put_bytea('binary', '\x00ff')});
is($cluster->query(3, q{SELECT paxos_get('binary')::bytea}), '\x00ff', 'binary values need no upgrade');
is($cluster->agreeing(1), 3, '... and the nodes agree');

$cluster->stop(3);
$cluster->node(3)->{_install_path} = undef;
$cluster->start(3);
$cluster->wait_until_formed;
$cluster->wait_until_connected(1);
like($cluster->answer(1, "SELECT $calls[0]")->{err}, qr/55000: node 3 .*ALTER EXTENSION/s, 'the new library is not enough');

$cluster->query(3, 'CREATE ROLE paxoskv_admin LOGIN');
is($cluster->try(3, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '42710', 'the update does not make an existing login an administrator');
$cluster->query(3, 'ALTER ROLE paxoskv_admin NOLOGIN; CREATE ROLE owner; GRANT paxoskv_admin TO owner WITH ADMIN OPTION');
is($cluster->try(3, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '42710', '... nor a role that another one controls');
$cluster->query(3, 'DROP ROLE owner');
like($cluster->try(3, 'ALTER EXTENSION paxoskv UPDATE')->{err}, qr/\A[^\n]*WARNING: .*"paxoskv_admin"/, '... and warns about any other');
is($cluster->answer(1, "SELECT $calls[0]")->{state}, '00000', 'after the update, a grant works');

$cluster->stop($_) for 1, 3;
$cluster->start(1);
$cluster->wait_until_formed;
is($cluster->answer(1, 'SELECT ' . join ', ', @calls)->{state}, '00000', 'from then on, a member that is down does not matter');

$cluster->stop($_) for 1, 2;

# A range delete alone leaves no policy behind, but the next one would stop an older node.
my $single = PaxosKV::Cluster->new(nodes => 1, grows => 1);
$single->query(1, q{SELECT paxos_delete_prefix('a')});
my $address = '127.0.0.1:' . ($single->{peer_port}{2} = PostgreSQL::Test::Cluster::get_free_port());
my $old = $single->add_node(2);
$old->{_install_path} = "$released/pg";
$old->append_conf('postgresql.conf',
	"paxoskv.peers = ''\npaxoskv.join = '127.0.0.1:@{[ $single->peer_port(1) ]}'\npaxoskv.listen = '$address'\n");
$single->start(2);
$single->create_extension(2);
my $admin = $single->patient_client(1);
$admin->send("SELECT paxos_add_node(2, '$address')");
$single->comes_to_show(1, 'SELECT waits_for FROM paxoskv.changes', 'an upgrade of node 2', 'an older node cannot join afterward');
$single->stop(1);
$single->start(1);
$single->comes_to_show(1, 'SELECT waits_for FROM paxoskv.changes', 'an upgrade of node 2', '... even after a restart');

done_testing();
