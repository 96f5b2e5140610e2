# A relayed session has one life (M33), and a node judges a login only if its roles are current (M35).

use strict;
use warnings;

use PaxosKV::Serving;
use PaxosKV::Wire qw(query);
use Test::More;

my $cluster = PaxosKV::Serving->relay;
$cluster->change("CREATE TABLE t AS SELECT 0 AS n; GRANT ALL ON t TO app; CREATE ROLE reader LOGIN PASSWORD 'old'; CREATE ROLE idler LOGIN PASSWORD 'x'");
$cluster->set_hba($_, 'local all all trust', 'host all all 127.0.0.1/32 scram-sha-256') for $cluster->ids;

my $sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'";
sub then_primary { my ($id) = @_; return 'host=127.0.0.1,127.0.0.1 port=' . join ',', map { $cluster->node($_)->port } $id, 1; }

subtest 'terminating the relaying backend' => sub {
	my $wire = $cluster->wire(2);
	$wire->send(query('UPDATE t SET n = 1 WHERE pg_sleep(600) IS NOT NULL'), query('UPDATE t SET n = 2'));
	$cluster->wait_for('the statement', sub { $cluster->query(1, "$sessions AND wait_event = 'PgSleep'") });
	$cluster->query(2, 'SELECT pg_terminate_backend(' . $wire->pid . ')');
	$cluster->comes_to_show(1, $sessions, 0, 'ends the session on the primary');
	is($cluster->query(1, 'TABLE t'), 0, '... with its statement, and the one that was sent after it');
};

# In /proc/net/tcp, timer 2 is that of keepalives, and its value is in ticks of 10 ms.
my $port = sprintf '%04X', $cluster->node(2)->port;
like($cluster->login(2, 'user=app password=apple', "SET tcp_keepalives_idle = 30000;\n\\! sleep 0.3; cat /proc/net/tcp"),
	qr/:$port \S+ 01 \S+ 02:002D/, "a session's keepalive settings reach its client's socket");

subtest 'logins while replay is blocked' => sub {
	my $report = $cluster->patient_client(2);
	$cluster->configure(2, 'max_standby_streaming_delay = -1');
	$report->ask('BEGIN; TABLE t');
	$cluster->query(1, "ALTER TABLE t ADD m int; ALTER ROLE app PASSWORD 'new'; ALTER ROLE reader PASSWORD 'new'; CREATE ROLE late LOGIN PASSWORD 'new'");
	is($cluster->login(2, "user=$_ password=new " . then_primary(2)), "$_ on 1", "libpq goes on to the next host for $_") for qw(app reader late);
	like($cluster->login(2, 'user=app password=apple ' . then_primary(2)), qr/password authentication failed/, 'an old password fails');
	is($cluster->login(2, 'user=idler password=x'), 'idler on 2', 'a role that has not changed is admitted');
	$report->ask('COMMIT');
	$cluster->settle;
	is($cluster->login(2, 'user=reader password=new'), 'reader on 2', 'after replay, the node judges for itself');
	like($cluster->login(2, 'user=reader password=old'), qr/password authentication failed/, '... in both ways');
};

subtest 'a node that has yet to join' => sub {
	$cluster->new_server(4);
	$cluster->set_hba(4, 'host all app 127.0.0.1/32 scram-sha-256', 'host all all 127.0.0.1/32 trust');
	is($cluster->login(4, "user=$_ password=new " . then_primary(4)), "$_ on 1", "sends $_ to the next host") for qw(app reader);
	$cluster->discard(4);
};

subtest 'a frozen node' => sub {
	my $wire = $cluster->wire(3);
	$wire->ask(query('BEGIN; UPDATE t SET n = 3'));
	$cluster->pause(3);
	$cluster->configure(1, "paxoskv.primary_timeout = '4s'");
	$cluster->comes_to_show(1, $sessions, 0, 'loses its sessions on the primary');
	ok($cluster->node(1)->log_contains('node 3, which relays its session, is gone'), '... which says why');
	$cluster->resume(3);
};

done_testing();
