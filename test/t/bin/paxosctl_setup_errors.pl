# "init" and "join" refuse mistakes without changing anything, and can be repeated after a failure.

use strict;
use warnings;

use PaxosKV::Certificates;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new;
my @patient = ("paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '20s'");
$cluster->plain_server($_, @patient) for 1 .. 3;
my $file = $cluster->join_file;

my $files = PaxosKV::Certificates->new;
$files->ca($_) for qw(ca other);
$files->sign('node', ca => 'ca', names => 'IP:127.0.0.1');
$files->sign('misnamed', ca => 'ca', names => 'DNS:db1');
$files->sign('foreign', ca => 'other', names => 'IP:127.0.0.1');

sub tls
{
	my ($name, $ca) = @_;
	return ('--tls-cert', $files->file("$name.crt"), '--tls-key', $files->file("$name.key"), '--tls-ca', $files->file(($ca // 'ca') . '.crt'));
}

sub refuses
{
	my ($name, $pattern, $id, @arguments) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $before = $cluster->footprint($id);
	my $result = $cluster->ctl($id, @arguments, '--yes');
	return like($cluster->footprint($id) eq $before ? $result : "changed: $result", qr/^2 .*$pattern.*nothing was changed/s, $name);
}

my @init = (1, 'init', $file, $cluster->address(1));
refuses('a file that is in the way', 'is not a join file', 1, 'init', $files->file('ca.key'), $cluster->address(1));
refuses('an invalid address', 'invalid address', 1, 'init', $file, 'a;b');
refuses('an invalid network', 'invalid network', @init, '--clients', '10.0.0.0/8 trust');
refuses('a certificate for another host', 'mismatch', @init, tls('misnamed'));
refuses('a certificate without its key', 'together', @init, '--tls-cert', $files->file('node.crt'));

# The last command runs after recovery.signal has been removed, like the checkpoint that ends a real recovery.
my $restored = $cluster->node(3);
my @adopt = (3, 'init', '--physical', $file, $cluster->address(3));
$restored->append_conf('postgresql.conf', "restore_command = 'false'\nrecovery_end_command = 'sleep 3'");
$restored->set_recovery_mode;
$restored->restart;
like($cluster->ctl(@adopt, '--dry-run'), qr/^0 /, 'a server that is ending its recovery is not taken for a standby');
$restored->set_standby_mode;
$restored->set_recovery_mode;
$restored->restart;
refuses('a standby that also has recovery.signal', 'is a standby', @adopt);
$restored->stop;
$cluster->plain_server(3, @patient);

my $data = $cluster->node(1)->data_dir;
my $settings = slurp_file("$data/postgresql.conf");
for (
	[ 'work_mem = much', 'has an error in line' ],
	[ 'shared_buffers = much', 'these settings: shared_buffers' ],
	[ 'wal_level = minimal', 'these settings: wal_level' ],
	[ q{shared_preload_libraries = '"$libdir/auto_explain", plpgsql.so, absent'}, 'library "absent" is missing' ],
	[ 'ssl = on', 'Correct ssl_cert_file' ])
{
	append_to_file("$data/postgresql.conf", "$_->[0]\n");
	refuses("a server that could not start with $_->[0]", $_->[1], @init);
	PaxosKV::Cluster::write_lines("$data/postgresql.conf", split /\n/, $settings);
}

$cluster->query(1, "SELECT pg_create_physical_replication_slot('standby')");
refuses('a change that would stop a standby', 'max_worker_processes to 22 on each standby', @init);
append_to_file("$data/postgresql.conf", "max_worker_processes = 22\n");
like($cluster->ctl(@init, '--dry-run'), qr/^0 (?!.*max_worker_processes = )/s, '... is left to the user');
PaxosKV::Cluster::write_lines("$data/postgresql.conf", split /\n/, $settings);
$cluster->query(1, "SELECT pg_drop_replication_slot('standby')");

$cluster->query(1, 'CREATE ROLE paxoskv_dba; CREATE SCHEMA paxoskv');
refuses('a schema that the extension needs', 'schema "paxoskv" already exists', @init);
$cluster->query(1, 'DROP SCHEMA paxoskv');
refuses("an ordinary role with the administrator's name", 'role "paxoskv_dba" already exists', @init);
$cluster->query(1, 'DROP ROLE paxoskv_dba');

append_to_file("$data/pg_hba.conf", "host all all ::/0 reject\nhost all banned \\\n  localhost reject\n");
append_to_file("$data/postgresql.conf", "archive_mode = on\narchive_command = 'true'\n");
$cluster->node(1)->restart;
like($cluster->ctl(@init, '--dry-run'), qr/^0 .*restores this server's WAL archive/s, 'a standby that may exist gets a warning');
$settings = slurp_file("$data/postgresql.conf");
append_to_file("$data/postgresql.conf", "max_worker_processes = 22\n");
like($cluster->ctl(@init, '--dry-run'), qr/^0 (?!.*max_worker_processes = )/s, '... whose number stays the same');
PaxosKV::Cluster::write_lines("$data/postgresql.conf", split /\n/, $settings);

# This spelling leads to the loopback address too, but counts as a name by which other machines would connect.
my $rules = slurp_file("$data/pg_hba.conf");
append_to_file("$data/pg_hba.conf", "host all all 127.0.1.1/32 trust\nhost all all 127.0.0.1/0 trust\n");
refuses('opening a server that trusts the network', 'line 6 .*without a password', 1, 'init', $file, 'LOCALHOST:' . $cluster->peer_port(1), '--dry-run');
PaxosKV::Cluster::write_lines("$data/pg_hba.conf", split /\n/, $rules);

append_to_file("$data/pg_hba.conf", "host all all ::1/128 trust \\\n");
like($cluster->ctl(@init, '-y', tls('node')), qr/^3 (?!.*restarting).*would have an error in line \d+ of \S*pg_hba/s, 'the written files are checked before the restart');
is(slurp_file("$data/postgresql.conf"), $settings, '... and put back');
PaxosKV::Cluster::write_lines("$data/pg_hba.conf", split /\n/, $rules);

my $picky = "pg_ctl stop -D $data; ! grep -q paxosctl $data/postgresql.conf && pg_ctl start -D $data -l " . $cluster->node(1)->logfile;
like($cluster->ctl(@init, '-y', tls('node'), '--restart-command', $picky), qr/^3 .*running again, without/s, 'a server that does not start');
is(slurp_file("$data/postgresql.conf"), $settings, '... gets its old configuration back');
like($cluster->ctl(@init, '-y', tls('node'), '--restart-command', 'true'), qr/^3 .*has not been restarted/s, 'the restart can be left to the user');
like($cluster->ctl(@init, '-y', '--clients', '10.1.2.3/16'), qr/^0 (?!.*earlier cluster)/s, '... and the next run completes the setup');
is($cluster->query(1, 'SHOW max_worker_processes; SHOW ssl_cert_file'), "22\n" . $files->file('node.crt'), '... with the choices of the first');
like(slurp_file("$data/pg_hba.conf"), qr/\Q$rules\E.*paxoskv_app/, "... and with the user's rules ahead of the application's");

my $text = slurp_file($file);
for (
	[ 'a truncated file', 'no line for "password"', $text =~ s/^password.*//msr ],
	[ 'a newer file', 'another version', $text =~ s/format 1/format 2/r ],
	[ 'a file in UTF-16', 'UTF-16', $text =~ s/(.)/$1\0/gsr ],
	[ 'a wrong password', 'may be outdated', $text =~ s/password=/password=x/r ],
	[ 'a closed port', 'the port is open', $text =~ s/port=\K\d+/$cluster->peer_port(3)/er ])
{
	refuses($_->[0], $_->[1], 2, 'join', $files->write('edited', $_->[2]), $cluster->address(2));
}

my @join = (2, 'join', $files->write('from Windows', "\xEF\xBB\xBF" . $text =~ s/\n/ \r\n/gr), $cluster->address(2));
refuses('no certificate from the same CA', "key of the cluster's CA", @join);
refuses('one from another CA', 'cannot use certificate', @join, tls('foreign', 'other'));
refuses("a member's address", 'node 1, which is running', 2, 'join', $file, $cluster->address(1), '--force');
refuses('a port that is in use', 'could not listen', 2, 'join', $file, '127.0.0.1:' . $cluster->node(1)->port, tls('node'));
$cluster->query(2, 'CREATE TABLE precious ()');
refuses('a server that has data', 'it has table public.precious', @join);
$cluster->query(2, 'DROP TABLE precious; SELECT lo_create(1)');
refuses('... or large objects', 'it has large objects', @join);
$cluster->query(2, 'SELECT lo_unlink(1)');
my $set_version = "UPDATE pg_extension SET extversion = %s WHERE extname = 'paxoskv'";
$cluster->query(1, sprintf $set_version, "extversion || 'x'");
refuses('another version', 'Install the same version', @join);
$cluster->query(1, sprintf $set_version, "rtrim(extversion, 'x')");

$rules = slurp_file("$data/pg_hba.conf");
my @other_rules = grep { !/paxoskv_app/ } split /\n/, $rules;
my $continued = "hostssl all +paxoskv_app \\\r\n 10.2.0.0/16 scram-sha-256";
PaxosKV::Cluster::write_lines("$data/more.rules", $continued);
PaxosKV::Cluster::write_lines("$data/pg_hba.conf", @other_rules, $cluster->node(1)->pg_version >= 16 ? 'include more.rules' : $continued);
like($cluster->ctl(@join, '--dry-run', tls('node')), qr/^0 .*\+paxoskv_app +10\.2\.0\.0/s, 'a rule that is continued or included is copied');
PaxosKV::Cluster::write_lines("$data/pg_hba.conf", split(/\n/, $rules), 'host postgres all 10.3.0.0/16 radius radiusservers=127.0.0.1 radiussecrets=hidden');
like($cluster->ctl(@join, '--dry-run', tls('node')), qr/\A0 (?!.*hidden).*\+ host postgres all 10\.3/s, "... and so is another database's, without showing its secret");
$cluster->query(2, 'CREATE DATABASE billing');
like($cluster->ctl(@join, '--dry-run', tls('node')), qr/\A0 (?=.*keeps its own rules)(?!.*(- host|10\.3\.0)).*\+ hostssl \S+ \+paxoskv_app/s, 'a server with other databases keeps its rules');
$cluster->query(2, 'DROP DATABASE billing');
PaxosKV::Cluster::write_lines("$data/pg_hba.conf", split /\n/, $rules);

# Server 2 is left asking to join, which must not get it admitted in place of server 3.
like($cluster->ctl(@join, '-y', tls('node'), '--restart-command', 'kill -9 $PPID'), qr/^signal 9/, 'a join is interrupted');
$cluster->node(2)->restart;
like($cluster->set_up(3, 'join', '-y', tls('node')), qr/^0 .*This server is node 3/s, 'another server joins meanwhile');
like($cluster->ctl(@join, '-y'), qr/^0 .*This server is node 2.*healthy/s, '... and then the first resumes');
is($cluster->query(2, "SELECT count(*) FROM pg_hba_file_rules WHERE address = '10.1.0.0'"), 2, '... admitting the same clients');

my $services = $files->write('services', "$text\n[billing]\nhost=elsewhere\n");
like($cluster->ctl(2, 'join', $services, '-y') . slurp_file($services), qr/^0 .*\[billing\]/s, 'join keeps the other services of a join file');
refuses('renewing with a certificate from another CA', 'cannot use certificate', 2, 'renew', tls('foreign', 'other'));

like($cluster->ctl(2, 'init', $files->file('new.join')), qr/already a member.*is ready/s, 'any member writes a new join file');
like(slurp_file($files->file('new.join')), qr/^port=\d+,\d+,\d+$/m, '... with all nodes');

$cluster->put(1, 'apple', 'green');
$cluster->stop(1);

# By default, pg_upgradecluster restores a dump into a new server that has the old configuration.
my $successor = $cluster->plain_server(1);
system_or_bail('cp', '-a', "$data/postgresql.conf", "$data/paxoskv.conf", "$data/paxoskv_credentials", $successor->data_dir);
$successor->restart;
$cluster->query(1, 'CREATE EXTENSION paxoskv');
ok(!$cluster->try(1, "SET paxoskv.commit_timeout = '5s'; SELECT paxos_put('a', 'b')")->{ok}, 'the first node does not form a second cluster');
$cluster->comes_to_show(1, "SELECT detail ~ 'paxos_replace_node' FROM paxos_status()", 't', '... and asks to be replaced');
$successor->adjust_conf('paxoskv.conf', 'paxoskv.join', undef);
like($cluster->set_up(1, 'init', '--dry-run'), qr/^0 .*restart PostgreSQL/s, '... until that setting is removed');
like($cluster->set_up(1, 'init', '--dry-run'), qr/^0 .*credentials of an earlier cluster/s, 'reusing its credentials gets a warning');
unlink glob $successor->data_dir . '/paxoskv_credentials/{,*/}*';
PaxosKV::Cluster::write_lines($successor->data_dir . '/postgresql.conf', grep { !/added by paxosctl/ } split /\n/, slurp_file("$data/postgresql.conf"));
like($cluster->set_up(1, 'init', '--dry-run'), qr/^0 (?!.*earlier cluster).*write these files in \S+ password secret/s, '... whose hint works');
$cluster->stop(1);

# On Debian, the configuration survives the loss of the data directory.
$cluster->plain_server(1, @patient, "shared_preload_libraries = 'paxoskv'", "paxoskv.peers = '1=" . $cluster->address(1) . "'",
	"paxoskv.listen = '" . $cluster->address(1) . "'");
like(slurp_file($file), qr/^port=\d+,\d+/m, 'the join file lists more than the first node');
refuses('a service file that includes a join file', 'is not a join file', 2, 'init', $files->write('services', "[billing]\n$text"));
refuses("a lost member's address", 'adding --force', 1, 'join', $file, $cluster->address(1));
like($cluster->set_up(1, 'join', '-y', '--force', tls('node')), qr/^0 .*This server is node 1.*healthy/s, '... is taken over with --force');
is($cluster->get(1, 'apple'), 'green', '... and gets the keys');

$cluster->query(2, 'SELECT paxos_remove_node(3)');
$cluster->node(3)->poll_query_until('postgres', "SELECT role = 'removed' FROM paxos_status()") or die 'node 3 was not removed';
refuses('a join file that would name a removed node', 'has been removed', 3, 'init', $file, $cluster->address(3));
my $backup = $cluster->back_up(2);

$cluster->stop(1);
$cluster->plain_server(1, @patient);
refuses('replacing one of two nodes', 'A majority is lost', 1, 'join', $file, $cluster->address(1), '--force', tls('node'));

my $other = PaxosKV::Setup->new;
$other->plain_server(1, @patient);
$other->node(1)->adjust_conf('postgresql.conf', 'port', undef);
{
	local $ENV{PGPORT} = $other->node(1)->port;
	$other->node(1)->restart;
}
like($other->set_up(1, 'init', '-y'), qr/^0 .*PGPORT=/s, 'a second cluster, whose server has its port from the environment');
refuses('a member of another cluster', 'belongs to another cluster', 2, 'join', $other->join_file, $cluster->address(2));
like($other->ctl(1, 'restore', $backup), qr/^0 /, 'a backup can be restored into it');

$other->query(1, "ALTER ROLE paxoskv_dba PASSWORD 'changed'");
like($other->set_up(1, 'init', '-y'), qr/^2 .*Write the current password into/s, 'no join file is written with an outdated password');
PaxosKV::Cluster::write_lines($other->node(1)->data_dir . '/paxoskv_credentials/pgsql_tmp_private/password', 'changed');
like($other->set_up(1, 'init', '-y'), qr/^0 /, '... and the hint works');

done_testing();
