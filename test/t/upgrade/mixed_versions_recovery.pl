# Beside a node of 0.4.0, a secondary heals (M24), and paxos_recover() replaces a lost primary (M32).
use strict;
use warnings;

use PaxosKV::Primary;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => 'version 0.4.0 was not built: test/upgrade/make-released' if !-x "$released/pg/bin/postgres";

my $cluster = PaxosKV::Primary->new(start => 0, replicate => 0, conf => "paxoskv.primary_timeout = 4s\n");
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
}
$cluster->wait_until_formed;
$cluster->wait_for('primary mode', sub { $cluster->answer($cluster->wait_for_leader, "SELECT paxos_replicate('public')")->{ok} });
my $primary = $cluster->primary;
my ($new, $old) = $cluster->secondaries;
$cluster->stop($new);
$cluster->node($new)->{_install_path} = undef;
$cluster->start($new);

my $rows = 'SELECT array_agg(n ORDER BY n) FROM t';
sub has_rows { my ($id, $expected, $name) = @_; return ok($cluster->wait_for($name, sub { $cluster->try($id, $rows)->{out} eq $expected }), $name); }

$cluster->query($primary, <<"SQL");
CREATE FUNCTION fragile(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	'BEGIN IF n = 13 AND current_setting(''paxoskv.node_id'') <> ''$primary'' THEN RAISE ''unlucky''; END IF; RETURN n; END';
CREATE TABLE t (n int PRIMARY KEY);
CREATE INDEX ON t (fragile(n));
INSERT INTO t VALUES (1);
SQL
has_rows($new, '{1}', 'the upgraded node replays');
$cluster->query($new, <<'SQL');
BEGIN READ WRITE;
SET paxoskv.new_objects = local;
CREATE PUBLICATION changes FOR TABLE t;
UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 't'::regclass;
UPDATE pg_class SET relnamespace = 'information_schema'::regnamespace WHERE relname = 't';
DELETE FROM information_schema.t;
COMMIT AND CHAIN;
UPDATE pg_class SET relnamespace = 'public'::regnamespace WHERE relname = 't';
UPDATE pg_trigger SET tgenabled = 'A' WHERE tgrelid = 't'::regclass;
COMMIT;
SQL
$cluster->expect($new, 'stall', like => qr/missing or different/);
$cluster->expect($new, 'snapshot');
$cluster->query($primary, 'UPDATE t SET n = 2');
has_rows($new, '{2}', 'it heals with a snapshot of 0.4.0');
is($cluster->query($new, 'SELECT tablename FROM pg_publication_tables'), 't', '... and keeps its publication');

$cluster->expect([ $cluster->ids ], 'stall difference', like => qr/unlucky/);
$cluster->expect([ $old, $primary ], 'snapshot');
$cluster->query($primary, "INSERT INTO t VALUES ($_)") for 13, 14;
$cluster->comes_to_show($new, "SELECT count(*) FROM paxoskv.kv WHERE key ~ '^primary/node/' AND value ~ 'stopped'", 2, 'replay stops');
$cluster->kill($primary);
$cluster->wait_for('the recovery', sub { $cluster->try($new, 'SELECT paxos_recover(true)')->{ok} });
$cluster->query($cluster->primary, 'INSERT INTO t VALUES (15)');
$cluster->start($primary);
has_rows($_, '{2,14,15}', "node $_ has the recovered rows") for $new, $old, $primary;

done_testing();
