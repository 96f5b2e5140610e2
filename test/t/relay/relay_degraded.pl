# Trouble that must not end a relayed session (M33), and nodes that must send their clients to the next host (M35).

use strict;
use warnings;

use PaxosKV::Serving qw(LOGICAL PHYSICAL);
use PaxosKV::Wire qw(query);
use Test::More;

local $SIG{PIPE} = 'IGNORE';
my $cluster = PaxosKV::Serving->relay(links => 1);
$cluster->change("CREATE ROLE noisy LOGIN IN ROLE apps PASSWORD 'apple'; ALTER ROLE noisy SET default_text_search_config = 'missing'");
$cluster->set_hba($_, 'local all all trust', 'host all all 127.0.0.1/32 scram-sha-256') for $cluster->ids;

sub then_primary { my ($id) = @_; return 'host=127.0.0.1,127.0.0.1 port=' . join ',', map { $cluster->node($_)->port } $id, 1; }

subtest 'a reload on the relaying node' => sub {
	my $node = $cluster->node(2);
	my $port = sprintf '%04X', $node->port;
	my ($postmaster) = $node->pid_file;
	$cluster->configure(2, 'tcp_keepalives_idle = 600');
	# In /proc/net/tcp, timer 2 is that of keepalives, and its value is in ticks of 10 ms.
	my $sockets = $cluster->login(2, 'user=app password=apple',
		"SET tcp_keepalives_idle = 30000;\n\\! kill -HUP $postmaster; sleep 1; grep :$port /proc/net/tcp");
	like($sockets, qr/:$port \S+ 01 \S+ 02:002D/, "keeps the session's keepalive settings");
};

subtest 'a node that the primary reaches only through the leader' => sub {
	plan skip_all => 'this concerns only the logical engine' if PHYSICAL;
	my ($idle, $slow) = map { $cluster->wire(2) } 1, 2;
	$idle->ask(query('BEGIN'));
	$slow->send(query("SELECT repeat('x', 100000) FROM generate_series(1, 300)"));
	# The primary's term keeper would take the leadership back.
	my $keeper = $cluster->query(1, "SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'term keeper'");
	kill 'STOP', $keeper;
	$cluster->try(3, 'SELECT paxos_transfer_leader(3)');
	$cluster->configure(1, "paxoskv.primary_timeout = '4s'");
	$cluster->cut([ 1, 2 ]);
	$cluster->wait_for('the detour', sub { $cluster->node(1)->log_contains('node 2 are relayed through node 3') });
	is($idle->ask(query('SELECT pg_sleep(5)'))->{state}, '00000', 'keeps its sessions');
	is(scalar @{ $slow->await->{values} }, 300, '... even one whose client has stopped reading');
	$cluster->cut;
	$cluster->configure(1, "paxoskv.primary_timeout = '120s'");
	kill 'CONT', $keeper;
};

subtest 'a node that has not even applied the change of a role' => sub {
	$cluster->change("CREATE ROLE reader LOGIN PASSWORD 'x'; CREATE ROLE watcher LOGIN PASSWORD 'x' IN ROLE pg_monitor");
	my $worker = LOGICAL && $cluster->worker_pid(3, 'apply');
	my $release = PHYSICAL ? $cluster->hold_replay(3) : sub { kill 'CONT', $worker };
	kill 'STOP', $worker if LOGICAL;
	$cluster->query(1, 'ALTER ROLE reader NOLOGIN');
	like($cluster->login(3, 'user=reader password=x', '\\echo in'), qr/cannot accept a login/, 'does not admit that role') if LOGICAL;
	is($cluster->login(3, 'user=watcher password=x', '\\echo in'), 'in', 'can still be monitored');
	is($cluster->login(3, 'user=app password=apple'), 'app on 1', 'still relays');
	$release->();
};

subtest 'a server that has yet to join' => sub {
	plan skip_all => 'this concerns only the logical engine' if PHYSICAL;
	$cluster->new_server(4);
	$cluster->query(4, 'CREATE ROLE handmade LOGIN');
	like($cluster->login(4, 'user=handmade host=' . $cluster->node(4)->host),
		qr/does not know whether the role is relayed/, 'refuses a role that may belong to a relayed group');

	my ($apply, $adder) = ($cluster->worker_pid(4, 'apply'), $cluster->client(1));
	kill 'STOP', $apply;
	$adder->send("SELECT paxos_add_node(4, '127.0.0.1:${\$cluster->peer_port(4)}')");
	$cluster->comes_to_show(4, 'SELECT epoch > 0 FROM paxos_status()', 't', 'it is added');
	$cluster->query(1, 'SELECT paxos_remove_node(4)');
	$cluster->comes_to_show(4, 'SELECT role FROM paxos_status()', 'removed', '... and removed before it has any data');
	kill 'CONT', $apply;
	like($cluster->login(4, 'user=handmade host=' . $cluster->node(4)->host), qr/does not know whether/, '... and still refuses that role');
	$cluster->forget_node(4);
};

subtest 'a member whose extension was dropped' => sub {
	plan skip_all => 'this concerns only the logical engine' if PHYSICAL;
	my $node = $cluster->node(2);
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''");
	$node->restart;
	$node->safe_psql('postgres', 'DROP EXTENSION paxoskv CASCADE');
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'paxoskv'");
	$node->restart;
	is($cluster->wire(2)->login->{state}, '57P03', 'refuses a relayed role');
	is($cluster->login(2, 'user=app password=apple ' . then_primary(2)), 'app on 1', '... so that libpq tries the next host');
	like($cluster->login(2, 'user=noisy password=apple ' . then_primary(2)), qr/^noisy on 1\nWARNING/, '... even if the login has raised a warning');
	like($cluster->login(2, 'user=app password=guess'), qr/cannot accept a login/, 'does not judge a password');
	ok($node->log_contains('password authentication failed for user "app"'), '... but logs the attempt');

	$cluster->query(1, "CREATE ROLE newcomer LOGIN IN ROLE apps PASSWORD 'x'; CREATE ROLE outsider LOGIN PASSWORD 'x'");
	$cluster->set_hba($_, 'local all all trust', 'host all +apps 127.0.0.1/32 scram-sha-256') for 2, 3;
	is($cluster->login(2, 'user=newcomer password=x ' . then_primary(2)), 'newcomer on 1', 'does not judge the groups of pg_hba.conf');
	$cluster->query(3, 'SELECT paxos_sync()');
	my $primary_port = $cluster->node(1)->port;
	like($cluster->login(3, 'user=outsider password=x ' . then_primary(3)),
		qr/\A(?!.*port $primary_port).*no pg_hba.conf entry/s, '... as a node with current roles does');
	$cluster->set_hba(2, 'local all all trust');
	like($cluster->login(2, 'user=app password=apple ' . then_primary(2)), qr/no pg_hba.conf entry/, 'still judges addresses');
	$cluster->set_hba($_, 'local all all trust', 'host all all 127.0.0.1/32 scram-sha-256') for 2, 3;
};

subtest 'a removed node' => sub {
	$cluster->query(1, 'ALTER ROLE reader LOGIN');
	PHYSICAL ? $cluster->settle : $cluster->query(3, 'SELECT paxos_sync()');
	is($cluster->login(3, 'user=reader password=x', '\\echo in'), 'in', 'admits a role while it is a member');
	$cluster->query(1, 'SELECT paxos_remove_node(2)');
	my $wire = $cluster->wire(3);
	$wire->send(query('SELECT pg_sleep(600)'));
	$cluster->wait_for('the removal', sub { $cluster->try(1, 'SELECT paxos_remove_node(3)')->{ok} });
	is($wire->await->{state}, '57P01', 'loses its sessions');
	is($cluster->login(3, 'user=app password=apple ' . then_primary(3)), 'app on 1', 'sends clients to the next host');
	$cluster->query(1, 'ALTER ROLE reader NOLOGIN');
	like($cluster->login(3, 'user=reader password=x', '\\echo in'), qr/cannot accept a login/, 'does not admit a role that was revoked since') if LOGICAL;
	is($cluster->login(3, 'user=watcher password=x', '\\echo in'), 'in', 'can still be monitored');
};

done_testing();
