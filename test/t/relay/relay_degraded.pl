# Trouble that must not end a relayed session (M33), and nodes that must send their clients to the next host (M35).

use strict;
use warnings;

use PaxosKV::Serving;
use PaxosKV::Wire qw(query);
use Test::More;

local $SIG{PIPE} = 'IGNORE';
my $cluster = PaxosKV::Serving->relay;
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

subtest 'a node that has not even applied the change of a role' => sub {
	$cluster->change("CREATE ROLE reader LOGIN PASSWORD 'x'; CREATE ROLE watcher LOGIN PASSWORD 'x' IN ROLE pg_monitor");
	my $release = $cluster->hold_replay(3);
	$cluster->query(1, 'ALTER ROLE reader NOLOGIN');
	is($cluster->login(3, 'user=watcher password=x', '\\echo in'), 'in', 'can still be monitored');
	is($cluster->login(3, 'user=app password=apple'), 'app on 1', 'still relays');
	$release->();
};

subtest 'a removed node' => sub {
	$cluster->query(1, 'ALTER ROLE reader LOGIN');
	$cluster->settle;
	is($cluster->login(3, 'user=reader password=x', '\\echo in'), 'in', 'admits a role while it is a member');
	$cluster->query(1, 'SELECT paxos_remove_node(2)');
	my $wire = $cluster->wire(3);
	$wire->send(query('SELECT pg_sleep(600)'));
	$cluster->wait_for('the removal', sub { $cluster->try(1, 'SELECT paxos_remove_node(3)')->{ok} });
	is($wire->await->{state}, '57P01', 'loses its sessions');
	is($cluster->login(3, 'user=app password=apple ' . then_primary(3)), 'app on 1', 'sends clients to the next host');
	is($cluster->login(3, 'user=watcher password=x', '\\echo in'), 'in', 'can still be monitored');
};

done_testing();
