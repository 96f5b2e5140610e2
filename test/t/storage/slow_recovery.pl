# A long log that takes long to read at a start: the node says how far it is, and holds up nobody who drops a database or
# stops the server.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, faults => [1]);
$cluster->put(1, "key $_", 'x' x 1_000_000) for 1 .. 25;
$cluster->query(1, 'CREATE DATABASE other');

sub is_reading { return $cluster->status(1, 'detail') =~ /^The log is being read: \d+ of \d+ MB\.$/; }

# a hundred reads, two seconds each
$cluster->fault(1, 'read 2000 pgsql_tmp_log/segment');
kill 'TERM', $cluster->worker_pid(1, 'consensus');
$cluster->wait_for('it to read its log', \&is_reading);
pass('while a start reads the log, paxos_status() says how far it is');
$cluster->query(1, 'DROP DATABASE other');
ok(is_reading(), 'a database can be dropped meanwhile');
$cluster->wait_for('a line in the log', sub {
		slurp_file($cluster->node(1)->logfile) =~ /LOG:  paxoskv log is being read, elapsed time: 1\d s, \d+ of \d+ MB/ });
pass('after ten seconds the server\'s log says it, too');
$cluster->stop(1);
is(scalar(() = slurp_file($cluster->node(1)->logfile) =~ /paxoskv: this is node 1 of cluster/g), 1,
	'the server can be stopped before all of it is read');
$cluster->fault(1);
$cluster->start(1);
$cluster->wait_for('it to serve', sub { $cluster->try(1, "SELECT length(paxos_get('key 25'))")->{out} eq '1000000' });
is($cluster->status(1, 'detail'), '', 'with all of the log read, nothing of it is left in the status');

done_testing();
