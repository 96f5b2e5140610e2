# The voters make test logins at each other.  Health, transfers, elections and the replacement of a primary go by the results (U34, U35).

use strict;
use warnings;

use IO::Socket::INET;
use PaxosKV::Health;
use PaxosKV::Moving qw(ask);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep);

# A primary is replaced once logins have failed for ten seconds.
my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "paxoskv.primary_timeout = '5s'\n");
my @manual = PaxosKV::Config::hba_lines();
my @template = ('local all all trust', 'host all app 127.0.0.1/32 scram-sha-256', 'host replication all 127.0.0.1/32 scram-sha-256');
$cluster->change('CREATE DATABASE shop OWNER app');

sub term { return $cluster->query($_[0], 'SELECT term FROM paxos_status()'); }
sub transfer_error { my ($via, $to) = @_; return $cluster->try($via, "SET paxoskv.commit_timeout = '1s'; SELECT paxos_transfer_primary($to)")->{err}; }
sub log_size { return -s $cluster->node($_[0])->logfile; }
sub log_since { my ($id, $size) = @_; return slurp_file($cluster->node($id)->logfile, $size); }

# Waits for longer than the replacement of a primary takes.
sub stays_primary
{
	my ($id, $name, $meanwhile) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $size = log_size($id);
	for (1 .. 10)
	{
		$meanwhile->() if $meanwhile;
		sleep 2;
	}
	return unlike(log_since($id, $size), qr/is ending this node's term/, $name);
}

# Does what the remedies say.
sub follow_remedies
{
	my ($id) = @_;
	my @lines = health_of($cluster, $id) =~ /Add the line "([^"]+)" at the top of pg_hba.conf on all nodes/g;
	$cluster->set_hba($_, @lines, split /\n/, slurp_file($cluster->node($_)->data_dir . '/pg_hba.conf')) for $cluster->up_ids;
	return;
}

comes_to_be_healthy($cluster, 1, 'a new cluster is healthy');

# ---------------------------------------------------------------- health needs a proof

$cluster->suspend_worker(3, 'login prober');
$cluster->set_hba(2, @manual);
comes_to_report($cluster, 1, 'degraded 2 login Node 3 has not logged in at node 2 since', 'a reload makes the earlier logins void');
$cluster->resume(3);
comes_to_be_healthy($cluster, 1, '... until they have been repeated');

# ---------------------------------------------------------------- the same fault on all nodes

my $logged = log_size(3);
$cluster->set_hba($_, @template) for $cluster->ids;
for my $pair ([ 1, 2 ], [ 2, 1 ], [ 2, 3 ], [ 3, 2 ])
{
	my ($from, $to) = @$pair;
	comes_to_report($cluster, 3, "degraded $to login Node $from cannot log in at node $to to stream WAL.*no pg_hba.conf entry", "node $from is refused by node $to");
}
comes_to_report($cluster, 1, 'degraded successor', 'no node could take over');
like(transfer_error(2, 2), qr/55000: node 2 cannot become the primary.*cannot log in at it.*pg_hba.conf/s, 'a transfer is refused');
$cluster->query(1, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
stays_primary(1, 'the primary stays, even without its streams, because any other would have the same fault');
cmp_ok(scalar(() = log_since(3, $logged) =~ /FATAL/g), '<', 60, 'the retries slow down');
is(scalar(() = log_since(3, $logged) =~ /could not make a test login at node 2/g), 1, 'the prober logs a fault once');

$cluster->kill(1);
comes_to_report($cluster, 2, 'unavailable 3 login Node 2 cannot log in at node 3.*pg_hba.conf', 'health gives the reason while there is no primary');
follow_remedies(2);
my $primary = $cluster->primary;
$cluster->set_hba($_, @manual) for 2, 3;
PaxosKV::Cluster::write_lines($cluster->node(1)->data_dir . '/pg_hba.conf', @manual);
$cluster->start(1);
comes_to_be_healthy($cluster, $primary, '... and a remedy that works');

# ---------------------------------------------------------------- rules for single databases

my ($good, $bad) = $cluster->standbys;
$cluster->change('CREATE DATABASE archive ALLOW_CONNECTIONS false');
$cluster->set_hba($_, 'host archive,template1 all 127.0.0.1/32 reject', @manual) for $cluster->ids;
comes_to_be_healthy($cluster, $primary, 'rules for databases that applications do not use are no problem');
$cluster->set_hba($bad, 'host shop all 127.0.0.1/32 reject', @manual);
comes_to_report($cluster, $primary, "degraded $bad login Node $good cannot log in at node $bad to relay sessions.*database \"shop\"", 'a rule for one database');
like(transfer_error($good, $bad), qr/cannot log in at it.*"shop"/s, '... prevents a transfer to that node');
follow_remedies($primary);
comes_to_be_healthy($cluster, $primary);
$cluster->set_hba($_, @manual) for $cluster->ids;

# A path in the data directory stands for a package that one machine lacks.
my $library = $cluster->query($primary, "SELECT setting || '/plpgsql.so' FROM pg_config WHERE name = 'PKGLIBDIR'");
symlink $library, $cluster->node($_)->data_dir . '/pgsql_tmp_addon.so' for $primary, $good;
$cluster->change("ALTER DATABASE shop SET session_preload_libraries = './pgsql_tmp_addon.so'");
$cluster->set_hba($bad, @manual);
comes_to_report($cluster, $primary, "degraded $bad login .*to relay sessions.*addon", 'a database that needs a library which one node lacks');
$cluster->change('ALTER DATABASE shop RESET session_preload_libraries');
comes_to_be_healthy($cluster, $primary);

# The catalogs are the same on all nodes.  After the repair, a reload makes the others test that standby before they test the primary again.
{
	my $allow = sub { $cluster->query($primary, "ALTER DATABASE postgres ALLOW_CONNECTIONS $_[0]", database => 'shop') };
	$allow->('false');
	my $size = log_size($primary);
	kill 'HUP', ($cluster->node($_)->pid_file)[0] for $cluster->ids;
	sleep 15;
	$allow->('true');
	sleep 0.5;
	$cluster->reload($good);
	comes_to_be_healthy($cluster, $good, 'a database that was closed on all nodes');
	unlike(log_since($primary, $size), qr/is ending this node's term/, '... causes no handover');
}

# ---------------------------------------------------------------- a primary that admits nobody

{
	my $former = $primary;
	$cluster->node($former)->append_conf('postgresql.conf', "session_preload_libraries = 'misspelled'");
	$cluster->query($former, 'SELECT pg_reload_conf()');
	$primary = $cluster->primary(not => $former);
	ok($primary, 'a primary that can start no session hands over');
	$cluster->node($former)->append_conf('postgresql.conf', "session_preload_libraries = ''");
	$cluster->wait_for('the repair', sub { kill 'HUP', ($cluster->pids($former))[0]; $cluster->try($former, 'SELECT 1')->{ok} });
	comes_to_be_healthy($cluster, $primary);

	($former, my $restarted) = ($primary, $cluster->standbys);
	$cluster->set_hba($former, @template);
	$cluster->stop($restarted);
	$cluster->node($restarted)->launch;
	$primary = $cluster->primary(not => $former);
	ok($primary, 'so does one that rejects the others, even if one of them has lost its stream');
	# The former primary may still be restarting as a standby.
	$cluster->wait_for('the reload', sub { eval { $cluster->set_hba($former, @manual); 1 } });
	comes_to_be_healthy($cluster, $primary);
	($good, $bad) = $cluster->standbys;
}

my $session = $cluster->wire($good, database => 'shop');
is(ask($session, 'CREATE TABLE orders (n int)'), 'CREATE TABLE', 'a session is relayed');
$cluster->set_hba($_, @template) for $bad, $primary;
$cluster->query($primary, "SELECT paxos_alter_node($bad, preference => 5)");
is($cluster->primary(not => $primary), $good, 'a primary that rejects the others hands over to the node that does not, despite a preference');
is(ask($session, 'INSERT INTO orders VALUES (1)'), 'INSERT 0 1', '... and the session goes on');
$cluster->query($good, "SELECT paxos_alter_node($bad, preference => 0)");
$cluster->settle;

# The other node has as much WAL, and the lower ID usually wins.
my ($first, $second) = sort $bad, $primary;
$cluster->set_hba($second, @manual);
comes_to_report($cluster, $good, "degraded $first login Node $second cannot", 'one standby rejects the other');
$cluster->wait_for('the other to be tested', sub { health_of($cluster, $good) !~ /at node $second/ });
my $term = term($good);
$cluster->stop($good);
is($primary = $cluster->primary, $second, 'it lets the other go first in an election');
is(term($primary), $term + 1, '... which takes one term');
$cluster->set_hba($first, @manual);
$cluster->start($good);
comes_to_be_healthy($cluster, $primary);

# ---------------------------------------------------------------- a primary that is only busy

my ($witness) = $cluster->standbys;
my @sessions;
while (@sessions < 200)
{
	my $wire = PaxosKV::Wire->new($cluster->node($primary));
	last if $wire->login->{state} ne '00000';
	push @sessions, $wire;
}
ask($sessions[0], 'SELECT pg_reload_conf()');
comes_to_report($cluster, $witness, "unavailable $primary login .*too many clients.*max_connections", 'a primary without a free connection slot');
stays_primary($primary, '... is not replaced');
@sessions = ();
comes_to_be_healthy($cluster, $witness);

# ---------------------------------------------------------------- a primary that does not answer

$cluster->freeze($primary, ($cluster->pids($primary))[0]);
comes_to_report($cluster, $witness, "\\w+ $primary login .* did not answer.*postmaster of node $primary", 'a suspended postmaster');
my $next = $cluster->primary(not => $primary);
is($cluster->login($witness, 'user=app password=apple dbname=shop', 'TABLE orders'), 1, '... is replaced');
$cluster->resume($primary);
comes_to_be_healthy($cluster, $next, '... and rejoins once it runs again');

# The other nodes are sent to a socket that accepts no connections, as if the server's queue were full.  The open streams go on.
my $queue = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 100) or die "could not listen: $!";
my $logs_in = sub { $cluster->login($next, 'user=app password=apple', 'SELECT 1') };
$logs_in->();
$cluster->configure($next, "paxoskv.sql_address = '127.0.0.1:${\$queue->sockport}'");
stays_primary($next, 'a primary that misses some connections is not replaced while it accepts others', $logs_in);
comes_to_report($cluster, $primary, "\\w+ $next login .* did not answer", '... but is reported');

close $queue;
my $size = log_size($next);
ok($cluster->wait_for('the handover', sub { $logs_in->(); log_since($next, $size) =~ /is ending this node's term/ }), 'one whose port is closed to the others hands over');
ok($cluster->primary(not => $next), '... to another node');

done_testing();
