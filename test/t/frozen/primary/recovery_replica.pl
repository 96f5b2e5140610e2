# paxos_recover() does not discard a replica's better copy, and the remedy in its hint works without a primary (M32).
use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(nodes => 4, conf => "paxoskv.primary_timeout = 4s\n");
my $primary = $cluster->primary;
my ($replica, @voters) = $cluster->secondaries;
$cluster->query($primary, "SELECT paxos_alter_node($replica, voter => false)");
$cluster->wait_for('the replica',
	sub { $cluster->query($voters[0], "SELECT state FROM paxoskv.nodes WHERE node_id = $replica") eq 'replica' });
for my $node (map { $cluster->node($_) } @voters)
{
	$node->append_conf('postgresql.conf', 'test.fails = on');
	$node->reload;
}
$cluster->expect(\@voters, 'stall', like => qr/broken/);
$cluster->as_app(<<'SQL');
CREATE FUNCTION fragile(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN IF current_setting('test.fails', true) = 'on' THEN RAISE 'broken'; END IF; RETURN n; END $$;
CREATE TABLE t (n int);
CREATE INDEX ON t (fragile(n));
INSERT INTO t VALUES (1);
SQL
for my $id (@voters)
{
	$cluster->wait_for("the report of node $id",
		sub { $cluster->try($voters[0], "SELECT value FROM paxoskv.kv WHERE key = 'primary/node/$id'")->{out} =~ /^stopped$/m });
}
$cluster->kill($primary);

my $error;
$cluster->wait_for('the end of the term',
	sub { ($error = $cluster->try($voters[0], 'SELECT paxos_recover(true)')->{err}) !~ /Node $primary is the|on node $primary/ });
like($error, qr/Replay has not stopped on node $replica.*Make that node a voter/s, 'no recovery beside a replica') or die 'recovered';
$cluster->query($voters[0], "SELECT paxos_alter_node($replica, voter => true)");
is($cluster->primary, $replica, 'with a vote, it becomes the primary');
is($cluster->as_app('INSERT INTO t VALUES (2); SELECT sum(n) FROM t'), 3, '... and nothing is lost');

done_testing();
