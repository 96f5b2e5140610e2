# A transaction that commits ahead of the apply worker takes effect exactly once, whatever happens before apply reaches it (M45).

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils ();
use Test::More;

my $cluster = PaxosKV::Primary->new;
$cluster->as_app('CREATE TABLE journal (note text)');
my $receipts = 'SELECT count(*) FROM paxoskv.replay_queue WHERE slot < 0';
my $rows = 0;

sub has_each_once
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($cluster->query($_, 'SELECT FROM paxos_sync(); SELECT count(*) FROM journal') =~ s/\s//gr, $rows, "node $_ has each row once $name")
	  for $cluster->up_ids;
	return;
}

# Stops the apply worker, commits a row, and returns the worker's process ID and the session.  A renewal of the term can get in between,
# and then the commit has to wait for apply.
sub commit_ahead
{
	my ($id) = @_;
	my $apply = $cluster->worker_pid($id, 'apply');
	my $ahead = 'SELECT count(*) FROM paxoskv.replay_queue, paxoskv.state WHERE -slot > applied_slot';
	my $client;
	$cluster->wait_for(
		'an early commit',
		sub {
			$client = $cluster->patient_client($id);
			$rows++ if $client->ask("INSERT INTO journal VALUES ('first')")->{state} eq '00000';
			my $watchdog = fork // die "fork: $!";
			exec 'sh', '-c', "sleep 3; kill -CONT $apply" if $watchdog == 0;
			kill 'STOP', $apply;
			$rows++ if $client->ask("INSERT INTO journal VALUES ('early')")->{state} eq '00000';
			my $is_ahead = $cluster->query($id, $ahead);
			kill 'KILL', $watchdog;
			waitpid $watchdog, 0;
			return 1 if $is_ahead && $? != 0;
			kill 'CONT', $apply;
			return 0;
		});
	return ($apply, $client);
}

subtest 'an early commit' => sub {
	my $primary = $cluster->primary;
	my ($apply, $client) = commit_ahead($primary);
	my ($secondary) = $cluster->secondaries;
	is($cluster->query($secondary, 'SELECT count(*) FROM journal'), $rows, 'is visible on a secondary');
	$cluster->put($secondary, 'k', 'v');
	$client->send("INSERT INTO journal VALUES ('behind a key')");
	$cluster->comes_to_show($secondary, 'SELECT count(*) FROM journal', ++$rows, 'the next one is chosen after another kind of command');
	is($cluster->query($primary, "SELECT state FROM pg_stat_activity WHERE query ~ '^INSERT.*behind a key'"), 'active', '... and waits for apply');
	kill 'CONT', $apply;
	is($client->await->{state}, '00000', '... which lets it commit');
	is($cluster->query($primary, $receipts), 0, 'apply has redeemed the receipt');
	has_each_once('afterwards');
};

subtest 'a locked queue' => sub {
	my $primary = $cluster->primary;
	my $client = $cluster->patient_client($primary);
	my $pid = $client->ask("INSERT INTO journal VALUES ('first') RETURNING pg_backend_pid()")->{value};
	my $release = $cluster->hold_table($primary, 'paxoskv.replay_queue');
	$client->send("INSERT INTO journal VALUES ('locked')");
	$rows += 2;
	$cluster->comes_to_show(($cluster->secondaries)[0], 'SELECT count(*) FROM journal', $rows, 'does not keep a commit from being chosen');
	$cluster->query($primary, "SELECT pg_cancel_backend($pid)");
	$release->();
	is($client->await->{state}, '00000', '... nor let it be canceled');
};

subtest 'the applied slot' => sub {
	my $client = $cluster->patient_client($cluster->primary);
	for my $position ('SELECT paxos_sync()', 'SELECT paxos_wait(0)', "SELECT paxos_sync('local')")
	{
		my $before = $client->ask('SELECT paxos_sync()')->{value};
		$client->ask("INSERT INTO journal VALUES ('counted')") for 1 .. 5;
		$rows += 5;
		cmp_ok($client->ask($position)->{value}, '>=', $before + 5, "covers the commit in $position");
	}
};

subtest 'concurrent commits, keys and backups' => sub {
	my $primary = $cluster->primary;
	my @clients = map { $cluster->patient_client($primary) } 1 .. 4;
	my $body = "INSERT INTO journal VALUES ('busy'); COMMIT; IF i % 5 = 0 THEN PERFORM paxos_sync(); END IF";
	$_->send("DO \$\$ BEGIN FOR i IN 1 .. 500 LOOP $body; END LOOP; END \$\$") for @clients;
	$cluster->put($primary, 'k', $_) for 1 .. 10;
	$cluster->back_up;
	is(join(' ', map { $_->await->{state} } @clients), '00000 00000 00000 00000', 'all succeed');
	$rows += 2000;
	$cluster->put($primary, 'k', 'last');
	is($cluster->query($primary, 'SELECT count(*) FROM paxoskv.replay_queue'), 0, 'nothing stays in the queue');
	$cluster->query($primary, 'SELECT paxos_transfer_primary(' . ($cluster->secondaries)[0] . ')');
	has_each_once('after a switchover');
};

subtest 'a crash of all nodes while the tables are ahead' => sub {
	my $primary = $cluster->primary;
	my @others = $cluster->secondaries;
	# If the leadership followed the last switchover only now, the new epoch would let the restarted node apply the commit by itself.
	$cluster->wait_for('the primary to lead', sub { $cluster->status($primary, 'role') eq 'leader' });
	commit_ahead($primary);
	$cluster->query($primary, 'CHECKPOINT');
	$cluster->kill($_) for $primary, @others;
	$cluster->start($primary);
	cmp_ok($cluster->query($primary, $receipts), '>', 0, 'the receipt survives');
	my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
	my ($status, undef, $errors) = PaxosKV::Ctl->new($cluster, $primary)->run('backup', '--fast', '--consistency', 'local', $file);
	is($status, 0, 'the node can be backed up without a majority') or diag $errors;
	my $restored = PaxosKV::Primary->restored([$file]);
	is($restored->query(1, "SELECT count(*) FROM journal; $receipts"), "$rows\n0", '... with its last commit');
	$cluster->start($_) for @others;
	$cluster->primary;
	has_each_once('after the restart');
};

done_testing();
