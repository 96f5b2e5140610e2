# Members come while TLS is required: a new server is let in by its certificate, gets the table through TLS, and takes part.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $certificates = PaxosKV::Certificates->new;
$certificates->ca('ca');
$certificates->ca('other_ca');
$certificates->sign('node', ca => 'ca', names => 'IP:127.0.0.1');
$certificates->sign('stranger', ca => 'other_ca', names => 'IP:127.0.0.1');

my $cluster = PaxosKV::Cluster->new(nodes => 1, grows => 1, conf => "paxoskv.tls = require\n" . $certificates->settings('node', 'ca'));
$cluster->query(1, "SELECT paxos_batch(array_agg('key ' || i), array_agg(repeat('x', 5000))) FROM generate_series(1, 500) AS i") for 1 .. 3;
my $rows = 'SELECT count(*), sum(length(value)) FROM paxoskv.data';

my $address = $cluster->new_server(2, $certificates->settings('stranger', 'ca'));
$cluster->wait_for('the new server to say why it is not let in', sub { $cluster->status(2, 'detail') =~ /certificate/ });
pass('a server with a certificate of another CA is not let in, and says so');
$cluster->node(2)->append_conf('postgresql.conf', $certificates->settings('node', 'ca'));
$cluster->node(2)->reload;
for my $id (2, 3)
{
	$address = $cluster->new_server($id) if $id == 3;
	cmp_ok($cluster->query(1, "SELECT paxos_add_node($id, '$address')"), '>', 0, "node $id is added");
	$cluster->wait_until_formed;
	$cluster->wait_for('it to have the rows', sub { $cluster->query($id, $rows) eq '500|2500000' });
}
for my $id ($cluster->ids)
{
	$cluster->wait_for("node $id to speak TLS with the others",
		sub { $cluster->query($id, 'SELECT count(*) FROM paxoskv.nodes WHERE encrypted') == 2 });
}
pass('all of it in TLS');
$cluster->wait_until_equal;
is($cluster->agreeing(3), 3, 'all rows are the same');

# ---- a server alone is to be reached by others, and its files are no good: it goes on

my $alone = PaxosKV::Cluster->new(nodes => 1, name => 'alone', secret => 0);
$alone->put(1, 'apple', 'green');
my $port = PostgreSQL::Test::Cluster::get_free_port();
$alone->node(1)->append_conf('postgresql.conf', "paxoskv.listen = '127.0.0.1:$port'\npaxoskv.secret_file = '/no/such/file'\n");
$alone->node(1)->reload;
$alone->wait_for('the status to say what is wrong', sub { $alone->status(1, 'detail') =~ m{/no/such/file": No such file} });
is($alone->get(1, 'apple'), 'green', 'a server that can use no secret is not reached, and goes on alone');
$alone->node(1)->append_conf('postgresql.conf', "paxoskv.secret_file = ''\n");
$alone->node(1)->reload;
$alone->wait_for('the log to say where it listens', sub { slurp_file($alone->node(1)->logfile) =~ /listening for other nodes on 127\.0\.0\.1:$port/ });
pass('mended, it listens');

done_testing();
