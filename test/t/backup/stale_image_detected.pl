# An image of a running member, put back later: it has forgotten what it acknowledged, and the others remember (F6).  With a
# second node down no acknowledged write is lost, and the node says what it is and how it becomes a member again.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $leader = $cluster->wait_until_formed;
my ($imaged, $witness) = grep { $_ != $leader } $cluster->ids;
$cluster->put($leader, 'before', 'in the image');
$cluster->wait_until_equal;

$cluster->query($imaged, 'CHECKPOINT');    # apply commits without waiting for the disk

my $directory = $cluster->node($imaged)->data_dir;
$cluster->pause($imaged);
$cluster->copy_image($directory, "$directory.image");
$cluster->resume($imaged);
$cluster->wait_until_connected($_) for $cluster->ids;
my $after = $cluster->query($leader, q{SELECT paxos_put('after', 'acknowledged')});
$cluster->wait_until_equal;
$cluster->wait_for('a heartbeat to tell the witness',
	sub { $cluster->query($witness, "SELECT applied_slot >= $after FROM paxoskv.nodes WHERE node_id = $imaged") eq 't' });

# ---------------------------------------------------------------- put back, with another node down

# The witness has its knowledge from an earlier life: nobody tells it anything in this one.
$cluster->kill($imaged);
$cluster->stop($leader);
$cluster->stop($witness);
PostgreSQL::Test::Utils::system_or_bail('mv', $directory, "$directory.later");
PostgreSQL::Test::Utils::system_or_bail('mv', "$directory.image", $directory);
unlink "$directory/postmaster.pid";
$cluster->start($witness);
$cluster->start($imaged);
$cluster->wait_for('the old image to be told', sub { $cluster->status($imaged, 'role') eq 'fenced' });
like($cluster->status($imaged, 'detail'),
	qr/^This node's log has lost acknowledged entries\. This log once reached slot \d+, according to node $witness/,
	'an image of a member that is put back says what it is');
my $put = $cluster->try($imaged, "SELECT paxos_put('by image', 'no')");
is($put->{state}, '55000', '... refuses a write');
like($put->{err}, qr/lost acknowledged entries.*not applied and will not be.*paxos_replace_node\($imaged, $imaged, '[^']+'\)/s,
	'... and says how it becomes a member again');
is($cluster->get($imaged, 'before', 'local'), 'in the image', '... its rows can still be read');
ok($cluster->refuses($witness), 'it is no majority with the node that remembers');
is($cluster->query($witness, "SELECT trouble FROM paxoskv.nodes WHERE node_id = $imaged"),
	'its log is an older copy and has lost acknowledged entries', '... which says why');
$cluster->wait_for('a line in its log', sub {
		slurp_file($cluster->node($witness)->logfile) =~
			/node $imaged has lost acknowledged log entries and is now ignored/;
	});

$cluster->start($leader);
$cluster->wait_for('a put', sub { $cluster->try($leader, "SELECT paxos_put('later', 'fine')")->{ok} });
is($cluster->get($witness, 'after'), 'acknowledged', 'with the third node back nothing that was acknowledged is lost');
is($cluster->status($imaged, 'role'), 'fenced', '... and the image stays out');

# ---------------------------------------------------------------- the way out

$cluster->stop($imaged);
PostgreSQL::Test::Utils::system_or_bail('rm', '-r', "$directory/paxoskv/pgsql_tmp_log");
$cluster->node($imaged)->append_conf('postgresql.conf',
	"paxoskv.join = '127.0.0.1:@{[ $cluster->peer_port($leader) ]}'\n");
$cluster->start($imaged);
my $address = '127.0.0.1:' . $cluster->peer_port($imaged);
$cluster->expect_snapshot($imaged);
$cluster->answer($witness, "SELECT paxos_replace_node($imaged, $imaged, '$address')");
$cluster->wait_until_equal;
is($cluster->get($imaged, 'after'), 'acknowledged', 'without its log it joins anew, as its hint said');

done_testing();
