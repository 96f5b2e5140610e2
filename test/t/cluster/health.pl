# paxos_health() and "paxosctl health" on a cluster with only keys.  Most faults are on one node, and reported by another.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Health;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3, faults => [ 1 .. 3 ], links => 1);
my $ctl = PaxosKV::Ctl->new($cluster, 3, 1);

sub reports { my ($pattern, $name) = @_; return comes_to_report($cluster, 1, $pattern, $name); }
sub recovers { return comes_to_be_healthy($cluster, 1); }

sub ctl_says
{
	my ($status, $verdict, $name) = @_;
	return ok($cluster->wait_for($name, sub { my @result = $ctl->run('health'); $result[0] == $status && $result[1] =~ /\b$verdict\b/ }), $name);
}

comes_to_be_healthy($cluster, $_, "node $_ finds a new cluster healthy") for $cluster->ids;
ctl_says(0, 'healthy', 'so does paxosctl');
$cluster->query(1, 'SELECT paxos_transfer_leader(1)');

$cluster->cut([ 2, 3 ]);
reports('degraded 2 node .* peer', 'two other nodes that cannot reach each other');
$cluster->cut;
recovers();

$cluster->query(3, 'ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()');
reports('degraded 3 node .*default_transaction_read_only', 'a node whose sessions cannot write');
$cluster->query(3, 'ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf()');
recovers();

$cluster->pause(3);
unlike(health_of($cluster, 1), qr/^healthy/, 'a frozen node is noticed by the very next call');
reports('degraded 3 node Node 3 does not answer', '... and named');
reports('degraded quorum .* 2 of 3 voters', '... with the consequence');
$cluster->pause(2);
like(health_of($cluster, 1), qr/^unavailable\|1\|service/, 'so is the loss of the majority');
$cluster->resume($_) for 2, 3;
recovers();

my $worker = $cluster->worker_pid(3, 'consensus');
kill 'STOP', $worker;
like(health_of($cluster, 3), qr/\Aunavailable\|3\|service.*\z/, 'a node whose consensus worker is frozen does not blame the others');
kill 'CONT', $worker;
recovers();

$cluster->fault(3, 'free 100000000', 'room ENOSPC pgsql_tmp_log');
reports('degraded 3 data_disk', 'little space for the database');
reports('degraded 3 log_disk .* space', '... and for the log');
$cluster->fault(3);
recovers();

$cluster->query(3, 'CREATE TABLE filler (a int)');
my $keeper = $cluster->query(3, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv lease keeper'");
my $filler = $cluster->query(3, "SELECT pg_relation_filepath('filler')");
kill 'STOP', $keeper;
$cluster->fault(3, 'free 0', 'room ENOSPC base/', "grow ENOSPC $filler");
is($cluster->try(3, 'INSERT INTO filler VALUES (1)')->{state}, '53100', 'a client finds the disk full');
like($cluster->try(1, 'SELECT "check" FROM paxos_health()')->{out}, qr/data_disk/, '... which counts before the next regular check');
kill 'CONT', $keeper;

$cluster->fault(3, 'sync hold pgsql_tmp_log');
$cluster->put(1, 'k', 'v');
reports('degraded 3 (log_disk .* overdue|node .* not answer)', 'a disk that hangs');
$cluster->fault(3);
recovers();

$cluster->fault($_, 'sync hold pgsql_tmp_log') for $cluster->ids;
ok(!$cluster->try(1, "SET paxoskv.commit_timeout = '200ms'; SELECT paxos_put('k', 'w')")->{ok}, 'if all disks hang, a write fails');
unlike(health_of($cluster, $_), qr/^healthy/, "... and node $_ does not say healthy") for 2, 1;
$cluster->fault($_) for $cluster->ids;

my $release = $cluster->hold_table(3, 'paxoskv.kv');
comes_to_report($cluster, 3, 'unavailable 3 service .* locked', 'the function does not wait for a lock');
$cluster->put(1, 'k', 'x');
reports('degraded 3 apply', 'the others see that apply does');
ctl_says(1, 'degraded', 'paxosctl goes on to a node that serves');
$release->();
recovers();

$cluster->query(3, 'CREATE TABLE cut (id int PRIMARY KEY) WITH (fillfactor = 10); INSERT INTO cut SELECT generate_series(1, 100)');
my $file = $cluster->node(3)->data_dir . '/' . $cluster->query(3, "SELECT pg_relation_filepath('cut')");
$cluster->stop(3);
truncate $file, 8192 or die "could not truncate $file: $!";
$cluster->start(3);
my $lookup = 'SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT ctid FROM cut WHERE id = 100';
$cluster->wait_for('the error', sub { $cluster->try(3, $lookup)->{state} eq 'XX001' });
reports('degraded 3 data_disk .* corrupt pages.*paxos_resync', 'a truncated file');
$cluster->node(3)->wait_for_log(qr/storage is failing: .*read only 0/);
$cluster->query(3, 'INSERT INTO cut SELECT generate_series(101, 400)');
$cluster->stop(3);
$cluster->start(3);
# The prober tries once a second, and would now find the block.
$cluster->query(3, 'SELECT paxos_sync(), pg_sleep(3)');
like(health_of($cluster, 1), qr/\|3\|data_disk\|.*corrupt pages/, '... is not repaired by growing again, nor by a restart');
$cluster->query(3, 'DROP TABLE cut');
comes_to_be_healthy($cluster, 1, '... but by dropping its table');

$cluster->new_server(4);
comes_to_report($cluster, 4, 'unavailable 4 service .*joining', 'a server that has not joined');
is((PaxosKV::Ctl->new($cluster, @$_)->run('health'))[0], 1, "paxosctl does not hide it among hosts @$_") for [ 4, 1 ], [ 1, 4 ];

$cluster->node(3)->append_conf('postgresql.conf', "max_worker_processes = 4\nmax_connections = 5");
$cluster->stop(3);
$cluster->start(3);
reports('degraded 3 workers .*max_worker_processes', 'too few worker slots');
my @sessions = map { $cluster->client(3) } 1, 2;
$_->ask('SELECT') for @sessions;
reports('degraded 3 connections', 'no connection slots');
kill 'TERM', ($cluster->node(3)->pid_file)[0];
reports('degraded 3 node .* shutting down', 'a smart shutdown');

$cluster->kill($_) for 2, 3;
ctl_says(1, 'unavailable', 'paxosctl without a majority');
$cluster->kill(1);
is(($ctl->run('health'))[0], 2, '... and without any node');

$cluster->discard;
$cluster = PaxosKV::Cluster->new(nodes => 5);
$cluster->stop(5);
reports('\Adegraded 5 node .*\z', 'four of five voters would survive another loss');
$cluster->query(1, 'SELECT paxos_set_write_quorum(2)');
reports('degraded quorum .* an election needs 4', '... but not with a write quorum of two');

done_testing();
