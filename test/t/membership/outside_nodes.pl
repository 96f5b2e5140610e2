# A server outside its cluster does not answer an application's queries from its stale keys.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $node = $cluster->node(3);
my @key_queries = ('TABLE paxoskv.data', "SELECT FROM paxoskv.kv WHERE partition = 'default' AND key = 'absent'");
my $count = 'SELECT count(*) FROM paxoskv.data';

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

$cluster->query(1, 'SELECT paxos_remove_node(3)');
preload('paxoskv');
$cluster->comes_to_show(3, 'SELECT role FROM paxos_status()', 'removed', 'the node learns of its removal');
like(as_app($_), qr/ERROR: .*removed/, "... so $_ fails") for @key_queries, 'COPY paxoskv.kv TO STDOUT';
is(as_app("SET paxoskv.read_consistency = local; $count"), 1, '... unless the session asks for stale data');
is($node->safe_psql('postgres', $count), 1, '... or is a superuser');
$cluster->forget_node(3);

done_testing();
