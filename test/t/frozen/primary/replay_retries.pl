# Replay does not retry one error forever (M6), and the archiver takes a base backup after a node has healed (Z5).
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $archive = PostgreSQL::Test::Utils::tempdir() . '/archive';
my $cluster = PaxosKV::Primary->new(conf => "paxoskv.max_apply_delay = -1\ntemp_file_limit = 100kB\nmaintenance_work_mem = 1MB\n");
my $primary = $cluster->primary;
my ($failing, $blocked) = $cluster->secondaries;
my %port = map { $_ => $cluster->node($_)->port } $cluster->ids;
my $ctl = PaxosKV::Ctl->new($cluster, $primary);

$cluster->query($primary, <<'SQL');
SET temp_file_limit = -1;
CREATE TABLE tokens (token text);
INSERT INTO tokens SELECT md5(i::text) FROM generate_series(1, 200) AS i, generate_series(1, 200);
SET maintenance_work_mem = '64MB';
CREATE INDEX tokens_token ON tokens (token);
SQL
is($cluster->try($failing, "SELECT paxos_sync() > 0; SELECT count(*) FROM tokens; SELECT to_regclass('tokens_token')")->{out},
	"t\n40000\ntokens_token", 'replay is not bound by temp_file_limit');
$cluster->query($primary, 'DROP TABLE tokens');

$cluster->query($primary, "ALTER DATABASE postgres SET app.shift = '1'");
$cluster->as_app(<<"SQL");
CREATE FUNCTION fragile(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql SET lock_timeout = '10ms' AS \$\$
BEGIN
	IF n = 13 AND current_setting('port') = '$port{$failing}' THEN RAISE out_of_memory; END IF;
	IF n = 12 AND current_setting('port') = '$port{$blocked}' THEN PERFORM pg_advisory_xact_lock_shared(1); END IF;
	RETURN n + current_setting('app.shift')::int;
END \$\$;
CREATE TABLE t (n int PRIMARY KEY);
CREATE INDEX ON t (fragile(n));
INSERT INTO t VALUES (1);
SQL
is($cluster->try($failing, 'TABLE t')->{out}, 1, 'replay uses a new setting of the database');

my $archiver = $ctl->start('archive', $archive);
$cluster->wait_for('the first base backup', sub { () = glob "$archive/*.pxb" });
my $holder = $cluster->client($blocked);
$holder->ask('SELECT pg_advisory_lock(1)');
$cluster->expect($failing, 'stall snapshot');
$cluster->expect($blocked, 'stall', like => qr/lock timeout/);
my $error = 'SELECT replay_error FROM paxos_status()';
$cluster->as_app('INSERT INTO t VALUES (12)');
$cluster->wait_for('the lock timeout', sub { $cluster->query($blocked, $error) =~ /lock timeout/ });
$cluster->as_app('INSERT INTO t VALUES (13); UPDATE t SET n = 2 WHERE n = 13');
like($cluster->wait_for('the first error', sub { $cluster->query($failing, $error) }), qr/is waiting.*out_of_memory/, 'an error is transient at first');
$cluster->comes_to_show($failing, "SELECT ($error) ~ 'has stopped'", 't', '... but stops replay if it lasts');
like($cluster->query($blocked, $error), qr/is waiting/, 'a node that has waited longer for a lock has not given up');
$holder->ask('SELECT pg_advisory_unlock(1)');
$cluster->query($blocked, 'SELECT pg_reload_conf()');
$cluster->comes_to_show($blocked, $error, '', '... and goes on without a snapshot');
$cluster->comes_to_show($failing, $error, '', 'the other node heals');
is($cluster->query($failing, 'SELECT sum(n) FROM t'), 15, '... and has the rows');

$cluster->wait_for('the second base backup', sub { (() = glob "$archive/*.pxb") == 2 });
$archiver->{handle}->signal('INT');
unlike((PaxosKV::Ctl::finish($archiver))[2], qr/gap|can be restored/, 'healing causes a base backup, but no gap in the archive');

$cluster->query($primary, 'DROP TABLE t');
$cluster->as_app(<<'SQL');
CREATE FUNCTION shift(int) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN current_setting('app.shift', true); END$$;
CREATE TABLE u (n int);
CREATE INDEX ON u (shift(n));
SQL
$cluster->query($primary, 'ALTER DATABASE postgres RESET app.shift');
$cluster->as_app('INSERT INTO u VALUES (1)');
is($cluster->query($blocked, 'TABLE u'), 1, 'replay forgets a setting that the database no longer has');

done_testing();
