# An image that nobody can find out (F6): two nodes have some writes, the third one was down; one of the two is put back to an
# image from before, and makes a majority with the third while the other is down.  The writes are lost there.  The one that
# still has them says so when it is back: in which slots, and that its rows must not go before somebody has looked at them.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my ($imaged, $witness, $absent) = 1 .. 3;
my $lost = qr/^Acknowledged writes were lost: what was chosen in slots (\d+) to (\d+) is in this node's log and not in that of node \d+\./;

# Loses writes 1 to $n_lost; $n_new others take their slots.  The witness is down then.
sub lose_writes
{
	my ($cluster, $n_lost, $n_new) = @_;
	my $directory = $cluster->node($imaged)->data_dir;
	$cluster->wait_until_formed;
	$cluster->put($imaged, 'before', 'in the image');
	$cluster->wait_until_equal;
	$cluster->stop($absent);
	$cluster->wait_until_formed;
	$cluster->query($imaged, 'CHECKPOINT');    # apply commits without waiting for the disk
	$cluster->pause($imaged);
	$cluster->copy_image($directory, "$directory.image");
	$cluster->resume($imaged);
	$cluster->wait_until_formed;
	$cluster->query($witness, "SELECT count(paxos_put('lost ' || i, 'acknowledged')) FROM generate_series(1, $n_lost) AS i");
	$cluster->wait_until_equal;

	$cluster->kill($imaged);
	$cluster->stop($witness);
	PostgreSQL::Test::Utils::system_or_bail('mv', $directory, "$directory.later");
	PostgreSQL::Test::Utils::system_or_bail('mv', "$directory.image", $directory);
	unlink "$directory/postmaster.pid";
	$cluster->start($_) for $imaged, $absent;
	$cluster->wait_until_formed;
	$cluster->query($absent, "SELECT count(paxos_put('new ' || i, 'acknowledged')) FROM generate_series(1, $n_new) AS i");
	# Another epoch, so that the image says more than it once did, whatever its ballots are.
	$cluster->answer($absent, 'SELECT paxos_transfer_leader()');
	$cluster->wait_until_formed;
	is($cluster->get($imaged, 'lost 1'), '', 'a majority without the writes: nobody there can know of them');
	$cluster->expect([ $cluster->ids ], 'difference', like => qr/writes were lost|hashes of two nodes/);
	$cluster->expect($witness, 'difference');
	return;
}

# The first and last slot that it names.
sub wait_for_words
{
	my ($cluster) = @_;
	$cluster->wait_for('the node that has the writes to say so', sub { $cluster->status($witness, 'detail') =~ $lost });
	$cluster->status($witness, 'detail') =~ $lost;
	$cluster->wait_for('the others to show it', sub {
			$cluster->query($absent, "SELECT trouble FROM paxoskv.nodes WHERE node_id = $witness") eq
				"it has acknowledged writes that other nodes lost, in slots $1 to $2";
		});
	return ($1, $2);
}

# The procedure of docs/operating/disaster-recovery.md.
sub mend
{
	my ($cluster, $n_lost) = @_;
	$cluster->put($absent, "lost $_", $cluster->get($witness, "lost $_", 'local')) for 1 .. $n_lost;
	# A node accepts no snapshot older than its own state, and the lost writes may have taken more slots than their repetition.
	my $applied = $cluster->status($witness, 'applied_slot');
	1 while $cluster->put($absent, 'filler', '') <= $applied;
	$cluster->query($imaged, 'SELECT paxos_sync()');
	$cluster->query($witness, 'SELECT paxos_resync()');
	$cluster->wait_until_formed;
	$cluster->wait_until_equal;
	is($cluster->get($witness, 'lost 1'), 'acknowledged', 'what was lost is written again, and the node is like the others');
	$cluster->wait_for('nothing to be wrong any more', sub { $cluster->status($witness, 'detail') eq '' });
	return;
}

# What a node's log says was chosen, by slot.
sub log_of
{
	my ($cluster, $id) = @_;
	my %log;
	$log{ $_->[0] } .= "$_->[1]\n"
		for map { [ split /\|/, $_, 2 ] } split /\n/,
		$cluster->query($id, 'SELECT slot, kind, node_id, session, number, key, value FROM paxos_log()');
	return \%log;
}

# ---------------------------------------------------------------- the others have gone on for longer

my $cluster = PaxosKV::Cluster->new(nodes => 3);
lose_writes($cluster, 3, 30);
$cluster->start($witness);
my ($first, $last) = wait_for_words($cluster);

my ($own, $others) = map { log_of($cluster, $_) } $witness, $absent;
my @differing = sort { $a <=> $b } grep { exists $others->{$_} && $own->{$_} ne $others->{$_} } keys %$own;
is("$first $last", "$differing[0] $differing[-1]", 'the slots are those in which paxos_log() differs');
like(join('', @{$own}{@differing}), qr/lost 1.*lost 2.*lost 3/s, '... and the writes are there to be read');

$cluster->wait_for('the end of applying', sub { $cluster->try($witness, 'SELECT paxos_sync()')->{state} eq '55000' });
my $get = $cluster->try($witness, q{SELECT paxos_get('lost 1')});
like($get->{err},
	qr/Acknowledged writes were lost.*HINT:  Use another node. Keep this node's data and log, and do not call paxos_resync\(\)/s,
	'its clients are told, and not to take the rows of another node');
my $log = slurp_file($cluster->node($witness)->logfile);
like($log, qr/WARNING:  paxoskv: acknowledged writes were lost/, 'its log says it');
unlike($log, qr/loads a snapshot from another node/, '... and does not advise to take the rows of another node');
is($cluster->get($witness, 'lost 1', 'local'), 'acknowledged', 'its rows can be read');

$cluster->stop($_) for $cluster->ids;
$cluster->start($witness);
$cluster->wait_for('it to say so after a restart, without the others', sub { $cluster->status($witness, 'detail') =~ $lost });
$cluster->start($_) for $imaged, $absent;
$cluster->wait_for('a leader', sub { $cluster->try($absent, 'SELECT paxos_sync()')->{ok} });
mend($cluster, 3);
$cluster->stop($_, 'immediate') for $cluster->ids;

# ---------------------------------------------------------------- their logs end before the lost writes do

# There is no slot yet at which all have a state to compare.
$cluster = PaxosKV::Cluster->new(nodes => 3);
lose_writes($cluster, 50, 1);
$cluster->start($witness);
wait_for_words($cluster);
mend($cluster, 50);

done_testing();
