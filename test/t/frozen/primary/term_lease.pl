# The term outlasts disks that stall while all nodes are alive, but not a partition, and not a stall without end (M2).

use strict;
use warnings;

use PaxosKV::Primary;
use PostgreSQL::Test::Utils ();
use Test::More;

my $cluster = PaxosKV::Primary->new(links => 1, faults => [ 1 .. 3 ]);
my $primary = $cluster->primary;
$cluster->as_app('CREATE TABLE journal (note text)');

sub term { return $cluster->query($_[0], "SELECT revision FROM paxoskv.kv WHERE key = 'primary/term'"); }
sub stall { my @faults = @_; $cluster->fault($_, @faults) for $cluster->ids; return; }

sub set_timeout
{
	my ($ms) = @_;
	$cluster->query($_, "ALTER SYSTEM SET paxoskv.primary_timeout = $ms; SELECT pg_reload_conf()") for $cluster->ids;
	$cluster->wait_for('a renewal with the new timeout',
		sub { $cluster->query($primary, "SELECT value FROM paxoskv.kv WHERE key = 'primary/alive'") eq $ms });
	return;
}

# A write binds the session to the term.
sub lock_holder
{
	my $client = $cluster->patient_client($primary);
	$client->ask("INSERT INTO journal VALUES ('bound'); SELECT pg_advisory_lock(1)");
	return $client;
}

sub advisory_locks { return $cluster->query($primary, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 1"); }

set_timeout(3000);

subtest 'all disks stall' => sub {
	my ($holder, $writer) = (lock_holder(), $cluster->patient_client($primary));
	my $term = term($primary);
	stall('sync hold pgsql_tmp_log/segment');
	$writer->send("INSERT INTO journal VALUES ('stalled')");
	is($holder->ask('SELECT pg_sleep(6.5)')->{state}, '00000', 'a session outlasts more than two timeouts');
	is($holder->ask("SELECT count(*) FROM journal WHERE note = 'stalled'")->{value}, 0, '... and reads, while a COMMIT waits');
	stall();
	is($writer->await->{state}, '00000', 'the COMMIT succeeds when the disks are back');
	is($holder->ask('SELECT pg_advisory_unlock(1)')->{value}, 't', 'the session has kept its advisory lock');
	is(join(' ', map { $cluster->query($_, 'SELECT paxos_sync()') && term($_) } $cluster->ids),
		"$term $term $term", 'the term is the same');
};

# The log cannot go on without this flush, so the consensus worker waits for it outside its main loop.
subtest 'all disks stall while the log begins a new segment' => sub {
	my ($holder, $writer) = (lock_holder(), $cluster->patient_client($primary));
	my $term = term($primary);
	stall('sync hold .new');
	$writer->send("SELECT paxos_put('large', repeat('x', 2200000))");
	is($holder->ask('SELECT pg_sleep(3.5)')->{state}, '00000', 'a session outlasts a timeout');
	stall();
	is($writer->await->{state}, '00000', 'the write succeeds when the disks are back');
	is($holder->ask('SELECT pg_advisory_unlock(1)')->{value} . term($primary), "t$term", 'the term and the lock are kept');
};

subtest 'the primary is cut off' => sub {
	my $holder = lock_holder();
	my @others = $cluster->secondaries;
	$cluster->cut(map { [ $primary, $_ ] } @others);
	$cluster->wait_for('another primary', sub { grep { $_ == $cluster->term_holder($others[0]) } @others });
	isnt($holder->ask('SELECT count(*) FROM journal')->{state}, '00000', 'its sessions have ended when another node takes over');
	$cluster->cut;
	$primary = $cluster->primary(not => $primary);
};

subtest 'the primary\'s disk is full' => sub {
	my ($full, $other) = ($primary, $cluster->secondaries);
	my $offset = -s $cluster->node($full)->logfile;
	$cluster->fault($full, 'grow ENOSPC pgsql_tmp_log/');
	$cluster->query($other, "SELECT paxos_put('large', repeat('y', 2200000))");
	$cluster->wait_for('another primary', sub { my $id = $cluster->term_holder($other); $id != 0 && $id != $full });

	# A new primary's own cleanup may be committing at that moment, and can notice the lapse before the term keeper does.
	like(
		PostgreSQL::Test::Utils::slurp_file($cluster->node($full)->logfile, $offset),
		qr/term as primary: (it could not be renewed in time|a transaction was aborted after it had been submitted)/,
		'that is no stall, so pulses do not delay the failover');
	$cluster->fault($full);
	$primary = $cluster->primary(not => $full);
};

subtest 'the disks do not come back' => sub {
	my $holder = lock_holder();
	$cluster->query($primary, "ALTER SYSTEM SET paxoskv.primary_timeout = 250; SELECT pg_reload_conf()");
	stall('sync hold pgsql_tmp_log/segment');
	ok($cluster->wait_for('the term to end', sub { advisory_locks() == 0 }), 'pulses do not keep the term forever');
	stall();
	$cluster->query($primary, "ALTER SYSTEM SET paxoskv.primary_timeout = '20s'; SELECT pg_reload_conf()");
};

done_testing();
