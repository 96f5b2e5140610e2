# The term outlasts logs that stall on all nodes while those are alive, but not a stall without end (M2).

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(faults => [ 1 .. 3 ], conf => "paxoskv.primary_timeout = '3s'\n");
my $primary = $cluster->settle;
my $term = $cluster->status($primary, 'term');
my ($session, $writer) = map { $cluster->patient_client($primary) } 1, 2;
# A query of a table waits this long for a lease that has lapsed, and then fails.
$session->ask("SET paxoskv.commit_timeout = '1s'");

sub stall { my ($path) = @_; $cluster->fault($_, "sync hold $path") for $cluster->ids; return; }

sub end_stall
{
	$cluster->fault($_) for $cluster->ids;
	return $cluster->change("SELECT paxos_put('k', '')");
}

# The log cannot go on without the flush of a new segment, so the consensus worker waits for that outside its main loop.
for my $case ([ 'all logs have stalled', 'pgsql_tmp_log/segment', 1 ], [ 'they have stalled at a new segment', '.new', 2200000 ])
{
	my ($name, $path, $length) = @$case;
	stall($path);
	$writer->send("SELECT paxos_put('k', repeat('x', $length))");
	$session->ask('SELECT pg_sleep(6.5)');
	is($session->ask('TABLE t')->{state}, '00000', "the primary still serves reads two timeouts after $name");
	is($cluster->query($primary, "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT paxos_put%'"), 1, '... while a put waits');
	end_stall();
	is($writer->await($cluster->patience)->{state}, '00000', '... until the disks are back');
	is($cluster->status($primary, 'term'), $term, '... in the same term');
}

stall('pgsql_tmp_log/segment');
ok(eval { $cluster->wait_for('the end of the lease', sub { $session->ask('TABLE t')->{state} ne '00000' }) }, 'pulses do not keep the lease forever');
end_stall();

done_testing();
