# A server outside its cluster does not answer an application's queries from its stale keys and multi-writer tables.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $node = $cluster->node(3);
my @key_queries = ('TABLE paxoskv.data', "SELECT FROM paxoskv.kv WHERE partition = 'default' AND key = 'absent'");
my $count = 'SELECT count(*) FROM replicated.t';

sub preload
{
	my ($libraries) = @_;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = '$libraries'");
	return $node->restart;
}

# Returns the result or the error.
sub as_app
{
	my ($sql) = @_;
	my (undef, $out, $err) = $node->psql('postgres', '', extra_params => [ '-U', 'app', '-c', $sql ]);
	return $out . $err;
}

$cluster->put(3, 'k', 'v');
$cluster->query($_, 'CREATE ROLE app LOGIN IN ROLE paxoskv_reader, pg_read_all_data') for $cluster->ids;
preload('');
like(as_app($_), qr/paxoskv is not preloaded/, "without the library, $_ fails") for @key_queries;
is($cluster->query(3, 'SELECT value FROM paxoskv.data'), 'v', '... except for a superuser');

preload('paxoskv');
$cluster->wait_until_formed;
$cluster->query(3, "SELECT paxos_define('CREATE TABLE t (id int PRIMARY KEY)')");
$cluster->comes_to_show(3, 'SHOW local_preload_libraries', 'paxoskv_login_guard', 'a multi-writer table enables the login guard');
is(as_app($count), 0, '... which admits the application to a member');
preload('');
like(as_app($count), qr/closed to applications/, '... but not without the library');

$cluster->query(1, 'SELECT paxos_remove_node(3)');
preload('paxoskv');
$cluster->comes_to_show(3, 'SELECT role FROM paxos_status()', 'removed', 'the node learns of its removal');
like(as_app($_), qr/ERROR: .*removed/, "... so $_ fails") for @key_queries, $count, 'COPY replicated.t TO STDOUT';
is(as_app("SET paxoskv.read_consistency = local; $count"), 0, '... unless the session asks for stale data');
is($cluster->query(3, $count), 0, '... or is a superuser');
$node->append_conf('postgresql.conf', "paxoskv.relay_roles = '+relayed'");
preload('paxoskv');
ok($cluster->wait_for('the node to read its tables', sub { as_app('SELECT 1') eq '1' }),
	'a removed node that had finished joining still admits a role outside the relayed groups');
$cluster->forget_node(3);

done_testing();
