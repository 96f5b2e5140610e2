# A large delete is prepared beside other commands, and takes effect at once or not at all (T10).

use strict;
use warnings;

use PaxosKV::Cluster;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_connected($_) for $cluster->ids;
my $origin = $cluster->leader % 3 + 1;
my $other = $origin % 3 + 1;
my $impatient = "SET paxoskv.commit_timeout = '300ms'";
my $count = "SELECT count(*) FROM paxoskv.kv WHERE partition = 'old' AND key LIKE 'k%'";

# Each value counts as 26 rows, so these make a large delete, and load quickly.
my $keys = 800;

sub load
{
	$cluster->query($origin, join ';',
		map { "SELECT paxos_batch(ARRAY(SELECT 'k' || generate_series($_ * 10 + 1, $_ * 10 + 10)), array_fill(repeat('v', 50000), '{10}'), 'old')" }
		  0 .. $keys / 10 - 1);
	return $cluster->wait_until_equal;
}

# Returns the session and the deleter's process ID.
sub delete_until
{
	my ($point, $call) = @_;
	my $session = $cluster->patient_client($origin);
	$cluster->suspend_at($origin, $point);
	$session->send("SELECT $call");
	return ($session, $cluster->wait_until_suspended($origin));
}

sub is_left
{
	my ($expected, $test) = @_;
	$cluster->wait_until_equal;
	is(join(' ', map { $cluster->query($_, $count) } $cluster->ids), "$expected $expected $expected", $test);
	return is($cluster->query($origin, 'SELECT count(*) FROM paxos_verify() WHERE agrees'), 3, '... and the rows match the state hash');
}

for my $call ("paxos_clear('old')", "paxos_delete_prefix('k', 'old')", "paxos_delete_range('k', NULL, 'old')")
{
	subtest $call => sub {
		load();
		my ($session) = delete_until('rows_deleted', $call);
		is($cluster->query($origin, "SELECT paxos_put('a', 1) > 0, paxos_cas('a', '1', '2'), paxos_get('a'), paxos_try_lock('l') > 0, paxos_unlock('l')"),
			't|t|2|t|t', 'other keys can be written meanwhile');
		is($cluster->query($origin, "SELECT length(paxos_get('k1', 'old')), ($count)"), "50000|$keys", 'the range is still whole');
		like($cluster->try($origin, "$impatient; SELECT paxos_put('k1', 'x', 'old')")->{err}, qr/53000.*a large delete did not finish/,
			'a write in it has to wait');
		$cluster->suspend_at($origin, 'delete_uncommitted');
		$cluster->wait_until_suspended($origin);
		is($cluster->query($origin, $count), $keys, 'the deleter applies the command, unseen until it commits');
		$cluster->resume($origin);
		is($session->await->{rows}[-1], $keys, 'the call returns the number of keys');
		is_left(0, 'they are gone');
	};
}

# The other node soon stops waiting for the command, and then admits the write.
for ([ "paxos_put('k0', 'x', 'old')", 1 ], [ "paxos_delete_prefix('k80', 'old')", -2 ])
{
	my ($write, $change) = @$_;
	subtest "$write overtakes it" => sub {
		load();
		my ($session) = delete_until('rows_deleted', "paxos_clear('old')");
		$cluster->query($other, "SELECT $write");
		$cluster->resume($origin);
		is($session->await->{rows}[-1], $keys + $change, 'the result counts that write');
		is_left(0, 'no key is left');
	};
}

subtest 'watchers, quotas, history and request IDs' => sub {
	$cluster->query($origin, "SELECT paxos_set_quota('old', max_keys => 1000), paxos_keep_history('k77', '1 day', 'old')");
	load();
	my $seen = $cluster->query($origin, "SELECT paxos_put('m', 'kept', 'old')");
	my $call = "paxos_delete_prefix('k', 'old', 'once')";
	my ($session) = delete_until('delete_uncommitted', $call);
	$cluster->resume($origin);
	is($session->await->{rows}[-1], $keys, 'the keys are deleted');
	my $watch = "SELECT string_agg(concat_ws(':', kind, key), ' ') FROM paxos_watch($seen, '%s', '0', 'old')";
	is($cluster->query($origin, sprintf $watch, $_->[0]), $_->[1], "a watcher of '$_->[0]' gets $_->[1]")
	  for [ m => 'idle' ], [ j => 'idle' ], [ '' => 'clear put:m' ], [ k1 => 'clear' ], [ k770 => 'delete:k770' ];
	is($cluster->query($origin, "SELECT keys FROM paxoskv.quotas WHERE partition = 'old'"), 1, 'the usage is updated');
	is($cluster->query($origin, "SELECT sum(length(value)) FROM paxos_as_of($seen, prefix => 'k77', partition => 'old')"), 550000, 'the history has the values');
	load();
	is($cluster->query($origin, "SELECT $call"), $keys, 'a retry gets the first result');
	is_left($keys, '... and deletes nothing');
};

subtest 'a cancel' => sub {
	my $before = $cluster->query($origin, "SELECT paxos_put('a', 1)");
	my ($session) = delete_until('rows_deleted', "paxos_delete_prefix('k', 'old')");
	$cluster->query($origin, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT paxos_delete_prefix%'");
	is($session->await->{state}, '57014', 'ends the call');
	$cluster->resume($origin);
	$cluster->query($_, "SELECT paxos_put('k1', 'x', 'old')") for $cluster->ids;
	is_left($keys, 'nothing is deleted, and the range can be written again');
	is($cluster->query($origin, "SELECT kind, key FROM paxos_log($before, NULL) WHERE kind <> 'put' AND partition = 'old'"),
		'announcement|k', 'the log shows no delete');
};

# These suspend the deleter, so that a needless preparation would last.
subtest 'a node that applies the announcement and the command together' => sub {
	my $apply = $cluster->worker_pid($other, 'apply');
	$cluster->suspend_at($other, 'rows_deleted');
	kill 'STOP', $apply;
	my $revision = $cluster->query($origin, "SELECT paxos_clear('old') \\g /dev/null\nSELECT paxos_put('a', 1)");
	$cluster->wait_for('the node to learn of both', sub { $cluster->status($other, 'chosen_slot') >= $revision });
	kill 'CONT', $apply;
	$cluster->query($other, 'SELECT paxos_sync()');
	is($cluster->try($other, "SET paxoskv.commit_timeout = '5s'; SELECT paxos_put('k1', 'x', 'old')")->{state}, '00000', 'does not hold back writes afterwards');
	$cluster->resume($other);
};

subtest "a client's own else branch" => sub {
	$cluster->suspend_at($origin, 'rows_deleted');
	$cluster->query($origin, q{SELECT paxos_txn('[]', '[]', '[{"op": "delete_prefix", "prefix": "z"}]')});
	is($cluster->try($origin, "SET paxoskv.commit_timeout = '5s'; SELECT paxos_put('z1', 'x')")->{state}, '00000', 'is not an announcement');
	$cluster->resume($origin);
};

for my $point ('rows_deleted', 'delete_uncommitted')
{
	subtest "the deleter is terminated at $point" => sub {
		load();
		my ($session, $pid) = delete_until($point, "paxos_delete_prefix('k', 'old')");
		$cluster->query($origin, "SELECT pg_terminate_backend($pid)");
		is($session->await->{rows}[-1], $keys, 'apply deletes the keys itself');
		$cluster->resume($origin);
		is_left(0, 'they are gone');
	};
}

subtest 'apply is terminated before the deleter commits' => sub {
	load();
	my $call = "paxos_delete_prefix('k', 'old', 'restart')";
	my ($session) = delete_until('delete_uncommitted', $call);
	my $old = $cluster->worker_pid($origin, 'apply');
	$cluster->query($origin, "SELECT pg_terminate_backend($old)");
	$cluster->wait_for('a new apply worker', sub { $cluster->worker_pid($origin, 'apply') != $old });
	$cluster->resume($origin);
	$session->await;
	is($cluster->query($origin, "SELECT $call"), $keys, 'the command is applied once');
	is_left(0, 'the keys are gone');
};

subtest 'the server crashes before the deleter commits' => sub {
	load();
	my ($session) = delete_until('delete_uncommitted', "paxos_delete_prefix('k', 'old')");
	$cluster->query($origin, 'CHECKPOINT');
	$cluster->kill($origin);
	$cluster->start($origin);
	is_left(0, 'the log repeats the delete');
};

done_testing();
