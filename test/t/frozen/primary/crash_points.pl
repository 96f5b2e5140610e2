# A node fails at an injection point in the middle of a commit, of replay or of a transfer.  A transaction then takes effect once on
# all nodes or on none, depending only on whether the log has chosen it (M4, M5).

use strict;
use warnings;

use PaxosKV::Primary;
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.primary_timeout = '4s'\n");
$cluster->as_app('CREATE TABLE t (name text)');

# Returns the primary and the session that waits there.
sub commit_until
{
	my ($point, $name) = @_;
	my $primary = $cluster->primary;
	my $session = PaxosKV::Wire->new($cluster->node($primary));
	$session->ask(query("BEGIN; INSERT INTO t VALUES ('$name')"));
	$cluster->suspend_at($primary, $point);
	$session->send(query('COMMIT'));
	$cluster->node($primary)->wait_for_log(qr/\[${\$session->pid}\].*is suspended at step/);
	return ($primary, $session);
}

sub has_rows
{
	my ($name, $count, $test) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @counts = map { $cluster->query($_, "SELECT FROM paxos_sync(); SELECT count(*) FROM t WHERE name = '$name'") } $cluster->ids;
	return is("@counts", "$count $count $count", $test);
}

is($cluster->try_as_app("SET paxoskv.$_ = 'commit_ready'")->{state}, '42501', "an ordinary role cannot set paxoskv.$_") for qw(suspend_at suspend_at);

for my $case ([ commit_ready => 0, 'before it submits a commit loses it' ], [ commit_chosen => 1, 'before its local commit keeps it' ])
{
	my ($point, $count, $test) = @$case;
	my ($old, $session) = commit_until($point, $point);
	$cluster->kill($old);
	$cluster->primary(not => $old);
	$cluster->start($old);
	has_rows($point, $count, "a primary that crashes $test");
}

subtest 'a secondary that crashes before it commits a batch' => sub {
	my ($secondary) = $cluster->secondaries;
	$cluster->suspend_worker($secondary, 'replay worker');
	# Apply leaves a transaction with DDL to the replay worker, and has queued it once it shows the later key.
	$cluster->as_app("BEGIN; INSERT INTO t VALUES ('replayed'); COMMENT ON TABLE t IS 'x'; COMMIT");
	$cluster->put($cluster->primary, 'later', 'x');
	$cluster->wait_for('the key', sub { $cluster->get($secondary, 'later', 'local') });
	$cluster->suspend_at($secondary, 'replay_uncommitted');
	$cluster->wait_until_suspended($secondary);
	$cluster->query($secondary, 'CHECKPOINT');
	$cluster->kill($secondary);
	$cluster->start($secondary);
	has_rows('replayed', 1, 'replays it once');
};

subtest 'a primary that crashes before it releases its term for a transfer' => sub {
	my $old = $cluster->primary;
	my ($successor) = $cluster->secondaries;
	my $caller = PaxosKV::Wire->new($cluster->node($successor));
	$cluster->as_app("INSERT INTO t VALUES ('drained')");
	$cluster->suspend_at($old, 'term_ending');
	$caller->send(query("SELECT paxos_transfer_primary($successor)"));
	$cluster->wait_until_suspended($old);
	$cluster->kill($old);
	my $new = $cluster->primary(not => $old);
	is($caller->await->{state}, $new == $successor ? '00000' : '55000', 'is replaced, and the caller learns whether by the successor');
	$cluster->start($old);
	has_rows('drained', 1, '... and no commit is lost');
};

$cluster->is_same_everywhere('at the end');

done_testing();
