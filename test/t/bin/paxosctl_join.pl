# "join" names all that the new machine lacks, and builds a server that can replace the first.

use strict;
use warnings;

use File::Path qw(make_path);
use PaxosKV::Certificates;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Setup->new(physical => 1);
my $files = PostgreSQL::Test::Utils::tempdir();
my @patient = ("paxoskv.commit_timeout = '60s'", "paxoskv.primary_timeout = '20s'", 'shared_buffers = 16MB');
my $superuser = getpwuid $<;

sub data { return $cluster->node($_[0])->data_dir; }
sub on { my ($id, $sql, $database) = @_; return $cluster->node($id)->safe_psql($database // 'postgres', $sql); }
sub write_file { my ($id, $name, @lines) = @_; return PaxosKV::Cluster::write_lines(data($id) . "/$name", @lines); }
sub read_file { my ($id, $name) = @_; return slurp_file(data($id) . "/$name"); }
sub log_in { my ($conninfo) = @_; return join '', run_command([ 'psql', '-XAtqw', "dbname=shop user=app $conninfo", '-c', 'SELECT user' ]); }

my $certificates = PaxosKV::Certificates->new;
$certificates->ca('company');
$certificates->sign('server', ca => 'company', names => 'IP:127.0.0.1');
my @certificate = ('ssl = on', map { "ssl_$_->[0]_file = '" . $certificates->file("server.$_->[1]") . "'" } [qw(cert crt)], [qw(key key)]);

# Only servers that are started with this variable have these locales.
make_path("$files/locales");
system_or_bail('cp', '-r', '/usr/lib/locale/C.utf8', "$files/locales/$_.utf8") for qw(xx_XX yy_YY zz_ZZ);
$ENV{LOCPATH} = "$files/locales";
$cluster->plain_server(1, @patient, @certificate, "ssl_ca_file = '" . $certificates->file('company.crt') . "'", "listen_addresses = '127.0.0.1'",
	"shared_preload_libraries = 'auto_explain'", "lc_monetary = 'yy_YY.utf8'", "archive_command = 'bin/push --to=archive/%f %p'",
	"app.profile = 'live'", "timezone_abbreviations = 'India'", "log_statement = 'ddl'", "work_mem = '5MB'", "include_if_exists 'paxoskv_shared.conf'");
make_path(data(1) . '/bin', data(1) . '/archive', map { "$files/$_" } qw(taken locked/moved unmounted));
write_file(1, $_, 'nobody') for qw(bin/push banned prices.csv);
write_file(1, 'paxoskv_shared.conf', "work_mem = '6MB'", "app.key = 'hidden'");
write_file(1, 'pg_hba.conf', "host shop app 127.0.0.1/32 scram-sha-256\t# shared by paxoskv", 'local all app scram-sha-256', 'local all nobody,@banned reject', 'local all all trust');
on(1, <<"SQL");
ALTER SYSTEM SET max_worker_processes = 30;
CREATE ROLE app LOGIN PASSWORD 'apple';
CREATE ROLE audited;
ALTER ROLE audited SET session_preload_libraries = passwordcheck;
CREATE DATABASE shop;
CREATE DATABASE old TEMPLATE template0 ENCODING LATIN1 LOCALE 'C';
CREATE TABLESPACE taken LOCATION '$files/taken';
CREATE TABLESPACE locked LOCATION '$files/locked/moved';
CREATE TABLESPACE unmounted LOCATION '$files/unmounted';
SQL
on(1, <<'SQL', 'shop');
CREATE COLLATION local (locale = 'xx_XX.utf8');
CREATE COLLATION removed (locale = 'zz_ZZ.utf8');
CREATE TABLE customers (name text COLLATE local, former_name text COLLATE removed);
CREATE EXTENSION tcn;
CREATE EXTENSION file_fdw;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE FOREIGN TABLE prices (name text) SERVER files OPTIONS (filename 'prices.csv');
CREATE FUNCTION autoinc() RETURNS trigger LANGUAGE c AS '$libdir/autoinc';
CREATE TEXT SEARCH DICTIONARY alike (TEMPLATE = synonym, SYNONYMS = synonym_sample);
SQL
on(1, q{ALTER DATABASE old SET app.shop = E'caf\xe9'}, 'old');
rename "$files/locales/zz_ZZ.utf8", "$files/removed" or die $!;
$cluster->node(1)->restart;
like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 /, 'a server with many dependencies begins a cluster');
on(1, "ALTER SYSTEM SET work_mem = '7MB'; ALTER SYSTEM SET log_statement = 'mod'");

subtest 'a machine that lacks them' => sub {
	local $ENV{LOCPATH};
	delete $ENV{LOCPATH};
	my $node = $cluster->plain_server(2, @patient);
	my $tree = $node->config_data('--bindir') =~ s{/lib/postgresql/.*}{}r;
	plan skip_all => 'the servers have no private installation to copy' if !-e "$tree/origin";
	system_or_bail('cp', '-r', $tree, "$files/pg");
	$node->stop;
	$node->{_install_path} = "$files/pg";
	my ($libraries, $shared) = map { $node->config_data($_) } '--pkglibdir', '--sharedir';
	unlink map({ "$libraries/$_.so" } qw(auto_explain passwordcheck autoinc)), "$shared/extension/tcn.control", "$shared/timezonesets/India",
	  "$shared/tsearch_data/synonym_sample.syn";
	append_to_file("$shared/extension/file_fdw.control", "default_version = '0.9'\n");
	$node->start;
	rename "$files/$_", "$files/$_.away" or die "$_: $!" for qw(locked/moved unmounted);
	chmod 0500, "$files/locked";

	my $before = $cluster->footprint(2);
	my $result = $cluster->set_up(2, 'join', '-y');
	like($result, qr/^2 .*found 8 obstacles.*nothing was changed/s, 'is refused');
	ok($cluster->footprint(2) eq $before, '... and unchanged');
	unlike($result, qr/zz_ZZ/, 'a locale that the member lacks too is no obstacle');
	like($result, qr/paxosctl: (?!WARNING).*$_->[0].*\nDETAIL:  .*$_->[1]/, "$_->[1] is an obstacle") for (
		[ 'lacks "auto_explain"', 'shared_preload_libraries' ],
		[ 'lacks "India"', 'timezone_abbreviations' ],
		[ 'locale "yy_YY.utf8"', 'lc_monetary' ],
		[ 'locale "xx_XX.utf8"', 'collation "local" in database "shop"' ],
		[ 'extension "tcn"', 'database "shop"' ],
		[ '/banned"', 'a rule of pg_hba.conf' ],
		[ 'another server', 'tablespace "taken"' ],
		[ 'cannot write', 'tablespace "locked"' ]);
	like($result, qr/WARNING:  .*$_/, "$_ gets a warning")
	  for map({ "lacks \"\Q$_\E\"" } qw(bin/push archive/ passwordcheck $libdir/autoinc prices.csv synonym_sample.syn)),
	  'unmounted" is missing', 'version of extension "file_fdw"', 'ssl_ca_file', 'no certificate of its own';
	$node->stop;
	chmod 0700, "$files/locked";
	rename "$files/$_.away", "$files/$_" or die "$_: $!" for qw(locked/moved unmounted);
};

on(1, "DROP TABLESPACE $_") for qw(locked unmounted);
$cluster->plain_server(2, @patient, @certificate, "ssl_ca_file = '" . $certificates->file('company.crt') . "'", "include_if_exists 'paxoskv_shared.conf'");
make_path(data(2) . '/bin', data(2) . '/archive', "$files/own");
write_file(2, $_, 'nobody') for qw(bin/push banned prices.csv);
write_file(2, 'paxoskv_shared.conf', "temp_buffers = '9MB'");
symlink "$files/own", data(2) . '/pg_tblspc/' . on(1, "SELECT oid FROM pg_tablespace WHERE spcname = 'taken'") or die $!;

subtest 'the plan' => sub {
	# This spelling leads to the loopback address too, but counts as a name by which other machines would connect.
	like($cluster->ctl(2, 'join', $cluster->join_file, 'LOCALHOST:' . $cluster->peer_port(2), '--dry-run'), qr/^0 .*\+ listen_addresses = '(127\.0\.0\.1|LOCALHOST)'/s,
		'opens one address if the member does');
	my $rules = read_file(1, 'pg_hba.conf');
	write_file(1, 'pg_hba.conf', split /\n/, $rules =~ s/all all trust/all all scram-sha-256/r);
	like($cluster->set_up(2, 'join', '--dry-run'), qr/^0 .*\+ local all "$superuser" peer\n *\+ local all app/s, "keeps the command's own login working");
	write_file(1, 'pg_hba.conf', split /\n/, $rules);
	on(2, "ALTER SYSTEM SET log_statement = 'all'");
	like($cluster->set_up(2, 'join', '--dry-run'), qr/^0 .*keeps its own value of log_statement/s, 'names a value that will differ');
	on(2, 'ALTER SYSTEM RESET log_statement');
};

subtest 'a machine that has followed the hints' => sub {
	# The copy waits for its checkpoint.
	my $checkpointer = on(1, "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointerMain'");
	$cluster->freeze(1, $checkpointer);
	my $run = $cluster->begin_set_up(2, undef, 'join', '-y');
	$cluster->wait_for('a report', sub { $run->{handle}->pump_nb; $run->{err} =~ /waiting for (the copy|this server to catch up)/ });
	kill 'CONT', $checkpointer;
	like($cluster->finish_ctl($run), qr/^0 (?!.*(WARNING|hidden|does not have the cluster's data)).*waiting for the copy/s, 'joins without a warning, and says what it waits for');
	my $port = 'port=' . $cluster->node(2)->port;
	is(log_in("$port host=127.0.0.1 password=apple sslmode=verify-full sslrootcert=" . $certificates->file('company.crt')), 'app', 'a client that verifies certificates accepts it');
	like(log_in($port), qr/no password supplied/, 'it has the local rules');
	like(read_file(2, 'pg_hba.conf'), qr/^host shop app \S+ scram-sha-256\t# shared by paxoskv$/m, '... and the shared ones, with their mark');
	is(on(2, 'SHOW app.profile'), 'live', 'a setting whose name only ends like that of a file is copied');
	is(read_file(2, 'paxoskv_shared.conf'), read_file(1, 'paxoskv_shared.conf'), 'it has the shared settings in place of its own');
	is(on(2, "SELECT string_agg(setting, ' ' ORDER BY seqno) FROM pg_file_settings WHERE name IN ('work_mem', 'app.key')") =~ s/(\S+) (\S+)$/join ' ', sort $1, $2/er,
		'5MB 6MB hidden', "... in no other layer, and without the member's override");
	my $automatic = "SELECT string_agg(name || ' ' || setting, ', ' ORDER BY name) FROM pg_file_settings WHERE sourcefile ~ 'auto.conf'";
	is(on(2, $automatic), 'log_statement mod', 'later ALTER SYSTEM values stay in their layer');
	is(on(2, 'SHOW max_worker_processes'), 44, '... and earlier ones are shared');
	on($_, 'ALTER SYSTEM RESET log_statement; SELECT pg_reload_conf()') for 1, 2;
	$cluster->comes_to_show($_, 'SHOW log_statement', 'ddl', "... so that a reset has the same effect on node $_") for 1, 2;
};

subtest 'the shared settings of a server that has left' => sub {
	on(1, 'ALTER SYSTEM RESET work_mem');
	like($cluster->ctl(1, 'leave', '--keep', '-y'), qr/^0 (?!.*hidden)/s, 'the first node leaves');
	like($cluster->ctl(2, 'leave', '-y'), qr/^0 /, '... and so does the second');
	unlike(read_file(1, 'postgresql.conf'), qr/hidden/, 'no secret gets into the public file');
	$cluster->node(1)->restart;
	is(on(1, 'SHOW work_mem; SHOW app.key'), "6MB\nhidden", 'they stay in effect');
	# Release 0.7.0 left such lines behind.
	append_to_file(data(1) . '/postgresql.conf', "work_mem = '6MB'\t# copied from paxoskv_shared.conf\n");
	append_to_file(data(2) . '/postgresql.auto.conf', "archive_command = 'old'\t# copied from paxoskv_shared.conf\n");
	like($cluster->set_up(1, 'init', '--physical', '-y'), qr/^0 /, 'the server begins another cluster');
	like($cluster->set_up(2, 'join', '--discard-old', '-y'), qr/^0 /, '... which the other joins');
	my $layers = "SELECT name, substring(sourcefile FROM '[^/]*\$') FROM pg_file_settings WHERE setting IN ('6MB', 'hidden') ORDER BY 1";
	is(on($_, $layers), "app.key|paxoskv_shared.conf\nwork_mem|paxoskv_shared.conf", "they are only shared again on node $_") for 1, 2;
	is(on(2, q{SELECT count(*) FROM pg_file_settings WHERE setting = 'old'}), 0, "a copy of the former cluster's setting is not taken for the node's own");
};

done_testing();
