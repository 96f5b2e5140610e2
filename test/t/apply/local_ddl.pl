# What somebody defines in the database can keep apply from going on.  It then stops at its slot and says why; when the
# definition is gone it goes on by itself, and nothing was skipped.

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "paxoskv.commit_timeout = '3s'\n");
$cluster->put(1, 'apple', 'green');

# PostgreSQL evaluates what is constant in such an expression each time that it plans a statement on the table.  It is refused
# now; an earlier version let it be, and so does a server without paxoskv.
my $node = $cluster->node(1);
$node->adjust_conf('postgresql.conf', 'shared_preload_libraries', "''");
$node->restart;
$cluster->query(1, <<'SQL');
CREATE FUNCTION broken(integer) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'broken by somebody'; END $$;
CREATE STATISTICS bad ON (broken(1) || key), value FROM paxoskv.kv;
SQL
$cluster->expect(1, 'stall', like => qr/broken by somebody/);
$node->adjust_conf('postgresql.conf', 'shared_preload_libraries', "'paxoskv'");
$node->restart;
$cluster->wait_for('the node to lead', sub { $cluster->status(1, 'role') eq 'leader' });
is($cluster->try(1, "SELECT paxos_clear('default')")->{state}, '40003', 'a clear is chosen and can not be applied');
$cluster->wait_for('the reason in the status',
	sub { $cluster->status(1, 'detail') =~ /^Apply has stopped at slot \d+: broken by somebody\.$/ });
$cluster->wait_for('writes to be refused', sub { $cluster->try(1, "SELECT paxos_put('pear', 'yellow')")->{state} eq '55000' });
pass('... the status has the reason, and writes are refused');

$cluster->query(1, 'DROP STATISTICS bad');
$cluster->wait_for('apply to go on', sub { $cluster->try(1, "SELECT paxos_put('plum', 'blue')")->{ok} });
is($cluster->query(1, "SELECT string_agg(key, ',') FROM paxos_range() WHERE key <> 'pear'"), 'plum',
	'without that definition apply goes on by itself, with the clear');

done_testing();
