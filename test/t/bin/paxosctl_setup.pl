# "init" and "join" turn a server with an application's database into a cluster.

use strict;
use warnings;

use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $database = q{it's a "sh@p" #1\\};
my $cluster = PaxosKV::Setup->new;
my @patient = ("paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '20s'");
$cluster->plain_server($_, @patient, 'max_worker_processes = 10', 'log_statement = all') for 1 .. 3;
$cluster->node($_)->append_conf('pg_hba.conf', "host all all 192.0.2.0/24 ident\nhost\tall all 0.0.0.0/0  reject # the rest\nhost replication all all reject") for 1 .. 3;
$cluster->node(1)->append_conf('postgresql.conf', "default_transaction_isolation = serializable\napp.key = 'hidden'");

sub in_database { my ($id, $sql) = @_; return $cluster->node($id)->safe_psql($database, "SET ROLE NONE; $sql"); }

$cluster->node(1)->safe_psql('postgres', 'CREATE DATABASE "' . $database =~ s/"/""/gr . '"');
in_database(1, <<'SQL');
ALTER SYSTEM SET shared_preload_libraries = 'auto_explain';
CREATE ROLE billing LOGIN PASSWORD 'old';
CREATE SCHEMA AUTHORIZATION billing CREATE TABLE invoices (n int);
-- The database's owner could leave these for the commands' sessions.
CREATE FUNCTION paxos_sync(int) RETURNS int RETURN 1;
CREATE FUNCTION paxos_add_node(int, text) RETURNS int RETURN 1;
-- This trigger depends on the search path.
CREATE TYPE severity AS ENUM ('low');
CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN PERFORM 'low'::severity; END$$;
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit();
CREATE EVENT TRIGGER always ON ddl_command_start EXECUTE FUNCTION audit();
CREATE EVENT TRIGGER replica ON ddl_command_start EXECUTE FUNCTION audit();
ALTER EVENT TRIGGER always ENABLE ALWAYS;
ALTER EVENT TRIGGER replica ENABLE REPLICA;
SELECT 'CREATE EVENT TRIGGER welcome ON login EXECUTE FUNCTION audit()' WHERE current_setting('server_version_num')::int >= 170000 \gexec
ALTER DATABASE :"DBNAME" SET standard_conforming_strings = off;
ALTER DATABASE :"DBNAME" SET role = billing;
SQL

subtest 'init' => sub {
	my $before = $cluster->footprint(1);
	like($cluster->set_up(1, 'init', '--yes'), qr/^2 .*Choose one with --dbname/s, 'the database is not guessed');
	like($cluster->set_up(1, 'init', '-d', $database, '--dry-run'), qr/^0 .*paxoskv\.tls = 'require'.*restart PostgreSQL/s, '--dry-run shows the changes');
	like($cluster->set_up(1, 'init', '-d', $database), qr/^2 .*restart PostgreSQL\?.*use --yes/s, 'no answer means no');
	ok($cluster->footprint(1) eq $before && !-e $cluster->join_file, '... and none of these changes anything');

	like($cluster->finish_ctl($cluster->begin_set_up(1, "Y\r\n", 'init', '-d', $database)), qr/^0 .*degraded.*paxosctl join/s, 'the first node');
	is($cluster->query(1, 'SHOW shared_preload_libraries; SHOW max_worker_processes'), "auto_explain, paxoskv\n24", "... adds to the user's values");
	like(slurp_file($cluster->node(1)->data_dir . '/postgresql.conf'), qr/\Ainclude 'paxoskv.conf'.*^#max_worker_processes = 10\nmax_worker_processes = '24'/ms,
		'... in the place where those are');
	is(in_database(1, q{SELECT string_agg(evtenabled::text, '' ORDER BY evtname) FROM pg_event_trigger WHERE evtevent <> 'login'}), 'AOR', '... and leaves the event triggers as they were');
	is($cluster->query(1, 'SHOW ssl_key_file'), 'paxoskv_credentials/server.key', 'paths do not depend on the place of the data directory');
	is(sprintf('%o', (stat $cluster->join_file)[2]), '100600', 'the join file is private');
	$before = $cluster->footprint(1);
	like($cluster->ctl(1, 'init', $cluster->join_file), qr/^0 /, 'the command can be repeated, even without its options');
	ok($cluster->footprint(1) eq $before, '... which changes nothing');

	like($cluster->ctl(1, '-d', $database, qw(settings set max_worker_processes 16)), qr/^0 /, 'a setting is shared');
	like($cluster->ctl(1, 'init', '-y', $cluster->join_file), qr/^2 .*max_worker_processes is a shared setting.*paxosctl settings set/s, 'it edits no line that the node would restore');
	$cluster->ctl(1, '-d', $database, qw(settings reset max_worker_processes));
};

subtest 'join' => sub {
	my @runs = map { $cluster->begin_set_up($_, undef, 'join', '--yes') } 2, 3;
	my @results = map { $cluster->finish_ctl($_) } @runs;
	like($_, qr/^0 .*This server is node [23]/s, 'two servers join at once') for @results;
	is($cluster->query(2, 'SHOW default_transaction_isolation; SHOW shared_preload_libraries; SHOW max_worker_processes; SHOW app.key'),
		"serializable\nauto_explain, paxoskv\n24\nhidden", '... and copy the settings');
	like($results[0], qr/\A(?!.*hidden).*\+ app\.key = /s, '... without showing the values of custom ones');
	my $rules = "SELECT database, user_name, address, auth_method FROM pg_hba_file_rules WHERE type <> 'local'";
	is($cluster->query(2, $rules), $cluster->query(1, $rules), '... and the rules');
	is(join(' ', $results[0] =~ /WARNING:  line \d+ of \S*pg_hba.conf.*method "(\w+)"/g), 'ident', '... and name the lines that could keep the application out');
	is(in_database(1, 'SELECT count(*) FROM paxoskv.nodes WHERE voter AND (self OR encrypted)'), 3, '... with TLS');
	append_to_file($cluster->node(2)->data_dir . '/postgresql.conf', "paxoskv.listen = '127.0.0.1:1'\n");
	is($cluster->query(2, "SELECT setting FROM pg_file_settings WHERE name = 'paxoskv.listen' ORDER BY seqno DESC LIMIT 1"),
		'127.0.0.1:1', "the user's own lines override the command's");
	$cluster->node(2)->adjust_conf('postgresql.conf', 'paxoskv.listen', undef);
	my $before = $cluster->footprint(2);
	like($cluster->set_up(2, 'join'), qr/^0 .*The cluster is healthy/s, 'the command can be repeated');
	ok($cluster->footprint(2) eq $before, '... which changes nothing');
	is(in_database(1, "SELECT count(*) FROM paxos_prefix('', partition => 'paxosctl_joins')"), 0, 'no reservation is left');
	my ($password) = slurp_file($cluster->join_file) =~ /^password=(.+)/m;
	ok(!$cluster->node($_)->log_contains($password), "the password is not in the log of server $_") for 1, 2;
	$cluster->set_up(1, 'init');
	is(join(' ', sort split /,/, (slurp_file($cluster->join_file) =~ /^port=(.+)/m)[0]), join(' ', sort map { $cluster->node($_)->port } 1 .. 3),
		"a new join file has each member's own port");
};

subtest 'restore' => sub {
	in_database(1, q{SELECT paxos_put('apple', 'green')});
	$cluster->stop(1);
	my $backup = PostgreSQL::Test::Utils::tempdir() . '/backup';
	{
		local @ENV{qw(PGSERVICEFILE PGSERVICE)} = ($cluster->join_file, 'paxoskv');
		command_ok([ 'paxosctl', 'backup', '--fast', "$backup.first" ], 'the join file serves for a backup while the first node is down');
	}
	like($cluster->ctl(2, '-d', $database, 'backup', '--fast', $backup), qr/^0 /, 'a member takes a backup');
	my $new = PaxosKV::Setup->new;
	$new->plain_server(1, @patient);
	$new->set_up(1, 'init', '--yes');
	like($new->ctl(1, 'restore', $backup), qr/^0 /, 'a new cluster restores it');
	like($new->set_up(1, 'init'), qr/^0 .*is ready/s, '... and keeps the password of its own join file');
};

subtest 'leave' => sub {
	$cluster->start(1);
	$cluster->wait_for('a healthy cluster', sub { $cluster->ctl(1, '-d', $database, 'health') =~ /^0 / });
	like($cluster->ctl(2, 'leave', '--yes'), qr/^0 /, 'a node leaves');
	like($cluster->ctl(3, 'leave', '--keep', '--yes'), qr/^0 /, 'another is kept');
	like($cluster->ctl(1, 'leave', '--keep', '--yes'), qr/^2 .*has been removed/s, '... and no second one');
	like($cluster->ctl(1, 'leave', '--yes'), qr/^0 /, '... so the third is closed');
	is($cluster->query(3, 'SHOW shared_preload_libraries'), 'auto_explain', "... which has only the user's library");
	like($cluster->set_up(3, 'init', '--physical', '--yes'), qr/^0 /, '... and can go on in physical mode');
	is(in_database(3, q{SELECT paxos_get('apple')}), 'green', '... with its keys');
};

done_testing();
