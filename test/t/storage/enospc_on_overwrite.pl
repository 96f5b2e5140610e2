# A log's disk without space, in the ways that preallocated files don't help against.  Some file systems need new space to
# overwrite a file, so any write or sync of the log can fail with ENOSPC: the worker ends, waits, and goes on when there is
# space, however often that happens.  A disk that the log itself has filled is relieved by paxos_trim().

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Disk;
use PaxosKV::Writers;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [ 1 .. 3 ]);
my @ids = $cluster->ids;
$cluster->wait_until_formed;
my $writers = PaxosKV::Writers->new($cluster, clients => 1);
$writers->run_until_done(@ids);

sub count_in_log { my ($node, $text) = @_; return scalar(() = slurp_file($node->logfile) =~ /$text/g); }

# ---------------------------------------------------------------- overwriting needs space

# four times: a disk that fails three times within ten minutes keeps its node out
my $waits = qr/paxoskv log is out of disk space: could not \w+ file "\S+": No space left on device/;
for my $call ('write', 'sync', 'write', 'sync')
{
	my $id = $cluster->wait_for_leader;
	my @others = grep { $_ != $id } @ids;
	my $node = $cluster->node($id);
	my $failed = qr/paxoskv log failed: could not $call file "\S+": No space left on device/;
	my $before = count_in_log($node, $failed);
	$cluster->fault($id, "$call ENOSPC pgsql_tmp_log/");
	$writers->run($cluster->patience, sub { count_in_log($node, $failed) > $before }) or die "node $id did not meet its full disk\n";
	$cluster->wait_for('it to wait', sub { $cluster->status($id, 'detail') eq "The log's disk is full." });
	like(slurp_file($node->logfile), $waits, "no space for a $call on the leader: it says that it waits");
	is($cluster->try($id, "SELECT paxos_put('full', 'no')")->{state}, '53100', '... refuses puts: 53100');
	ok($writers->run_until_done(@others), '... the others go on');
	$cluster->fault($id);
	ok($writers->run_until_done(@ids), '... with space it goes on by itself');
	$cluster->wait_until_formed;
}
ok($writers->finish, 'every client was answered');
is_deeply([ $writers->mistakes($_) ], [], "node $_ has all that was acknowledged, nothing refused") for @ids;
$cluster->stop($_) for @ids;

# ---------------------------------------------------------------- filled by the log

my $disk = PaxosKV::Disk->new(5);
my $alone = PaxosKV::Cluster->new(nodes => 1, faults => [1], start => 0, conf => "paxoskv.segment_size = '1MB'\n",
	node_conf => { 1 => "paxoskv.log_directory = '@{[ $disk->path ]}/filled_log'\n" });
$disk->attach($alone, 1);
$alone->start(1);
$alone->create_extension(1);
$alone->put(1, 'first', '1');
$disk->fill;
my $put;
for my $n (1 .. 400)
{
	$put = $alone->try(1, "SET paxoskv.commit_timeout = '2s'; SELECT paxos_put('large', repeat('x', 200000) || $n)");
	last if $put->{state} ne '00000';
}
$alone->wait_for('puts to be refused', sub { $alone->try(1, "SELECT paxos_put('full', 'no')")->{state} eq '53100' });
pass('a disk that the log has filled: puts are refused');
$alone->query(1, 'SELECT paxos_trim()');
$alone->wait_for('a put to be taken', sub { $alone->try(1, "SELECT paxos_put('full', 'yes')")->{ok} });
is($alone->get(1, 'full'), 'yes', '... after paxos_trim() they are taken again');
$alone->stop(1);

done_testing();
