# ALTER EXTENSION paxoskv UPDATE makes of every earlier version what a fresh install makes, along every path; and a node
# whose library is newer than its extension works, or waits for the update.  upgrade/stopped_upgrade_0_2 has the old library and its data.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, start => 0, secret => 0);
$cluster->start(1);

# What was made, line by line and without numbers that each install draws anew.
my $objects = <<'QUERY';
WITH members AS (
	SELECT d.classid, d.objid FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
	WHERE d.refclassid = 'pg_extension'::regclass AND d.deptype = 'e' AND e.extname = 'paxoskv'),
tables AS (
	SELECT c.* FROM pg_class c WHERE c.relnamespace = 'paxoskv'::regnamespace),
lines (line) AS (
	SELECT 'extension ' || concat_ws(' ', extversion, extrelocatable, extnamespace::regnamespace, extconfig::regclass[], extcondition)
	FROM pg_extension WHERE extname = 'paxoskv'
	UNION ALL SELECT 'member ' || pg_describe_object(classid, objid, 0) FROM members
	UNION ALL SELECT 'function ' || pg_get_functiondef(p.oid) || ' ' || p.proowner::regrole || ' '
		|| coalesce(obj_description(p.oid, 'pg_proc'), 'no comment') FROM pg_proc p JOIN members m ON m.objid = p.oid AND m.classid = 'pg_proc'::regclass
	UNION ALL SELECT 'right ' || concat_ws(' ', pg_describe_object(r.class, r.object, 0), a.grantor::regrole, a.grantee::regrole,
		a.privilege_type, a.is_grantable) FROM (
			SELECT 'pg_proc'::regclass, p.oid, coalesce(proacl, acldefault('f', proowner)) FROM pg_proc p
				JOIN members m ON m.objid = p.oid AND m.classid = 'pg_proc'::regclass
			UNION ALL SELECT 'pg_class'::regclass, oid, coalesce(relacl, acldefault('r', relowner)) FROM tables
			UNION ALL SELECT 'pg_type'::regclass, t.oid, coalesce(typacl, acldefault('T', typowner)) FROM pg_type t
				WHERE t.typnamespace = 'paxoskv'::regnamespace
			UNION ALL SELECT 'pg_namespace'::regclass, oid, coalesce(nspacl, acldefault('n', nspowner)) FROM pg_namespace
				WHERE nspname = 'paxoskv') AS r (class, object, acl), aclexplode(r.acl) AS a
	UNION ALL SELECT 'relation ' || concat_ws(' ', relname, relkind, relpersistence, reloptions, relreplident, relrowsecurity,
		relowner::regrole, relam, reltoastrelid <> 0, coalesce(obj_description(oid, 'pg_class'), 'no comment')) FROM tables
	UNION ALL SELECT 'column ' || concat_ws(' ', c.relname, a.attnum, a.attname, format_type(a.atttypid, a.atttypmod),
		a.attcollation::regcollation, a.attnotnull, a.attstorage, a.attcompression, a.attidentity, a.attgenerated, a.attoptions,
		pg_get_expr(d.adbin, d.adrelid), coalesce(col_description(c.oid, a.attnum), 'no comment'))
		FROM tables c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0
		LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
	UNION ALL SELECT 'index ' || concat_ws(' ', pg_get_indexdef(i.indexrelid), i.indisprimary, i.indisunique, i.indisreplident,
		i.indisclustered, i.indisvalid) FROM tables c JOIN pg_index i ON i.indrelid = c.oid
	UNION ALL SELECT 'constraint ' || concat_ws(' ', c.relname, n.conname, n.contype, pg_get_constraintdef(n.oid), n.convalidated,
		coalesce(obj_description(n.oid, 'pg_constraint'), 'no comment'))
		FROM tables c JOIN pg_constraint n ON n.conrelid = c.oid
	UNION ALL SELECT 'view ' || relname || ' ' || pg_get_viewdef(oid) FROM tables WHERE relkind = 'v'
	UNION ALL SELECT 'trigger ' || pg_get_triggerdef(t.oid) FROM tables c JOIN pg_trigger t ON t.tgrelid = c.oid
	UNION ALL SELECT 'type ' || concat_ws(' ', typname, typtype, coalesce(obj_description(oid, 'pg_type'), 'no comment'))
		FROM pg_type WHERE typnamespace = 'paxoskv'::regnamespace
	UNION ALL SELECT 'schema ' || concat_ws(' ', nspname, nspowner::regrole, obj_description(oid, 'pg_namespace'))
		FROM pg_namespace WHERE nspname = 'paxoskv'
	UNION ALL SELECT 'dependency ' || concat_ws(' | ', pg_describe_object(d.classid, d.objid, d.objsubid),
		pg_describe_object(d.refclassid, d.refobjid, d.refobjsubid), d.deptype)
		FROM pg_depend d JOIN members m ON m.classid IN (d.classid, d.refclassid) AND m.objid IN (d.objid, d.refobjid)
		WHERE d.refclassid <> 0)
SELECT l.line FROM (SELECT regexp_replace(replace(line, E'\n', ' '), '(pg_toast_|pg_attver=)\d+', '\1N', 'g') FROM lines) AS l (line)
ORDER BY l.line COLLATE "C"
QUERY

sub objects { return [ split /\n/, $cluster->query(1, $objects) ]; }

# Until a node knows whether it is a member its extension stays.
sub drop_extension
{
	$cluster->wait_for('the node to have started', sub { $cluster->status(1, 'role') =~ /^(?:unformed|dormant)$/ });
	$cluster->query(1, 'DROP EXTENSION paxoskv');
	return;
}

sub create_extension
{
	my ($version) = @_;
	$cluster->query(1, 'CREATE EXTENSION paxoskv' . ($version ? " VERSION '$version'" : ''));
	return;
}

# ---------------------------------------------------------------- what there is

my $current = $cluster->query(1, "SELECT default_version FROM pg_available_extensions WHERE name = 'paxoskv'");
# a version that only an upgrade leads to is no beginning
my @earlier = grep { $_ ne $current } split /\n/, $cluster->query(1,
	"SELECT version FROM pg_available_extension_versions WHERE name = 'paxoskv' ORDER BY 1");
@earlier = grep { $cluster->query(1, "SELECT count(*) FROM pg_ls_dir((SELECT setting FROM pg_config WHERE name = 'SHAREDIR')"
		. " || '/extension') AS f WHERE f = 'paxoskv--$_.sql'") } @earlier;
cmp_ok(@earlier, '>', 0, "there are versions before $current: @earlier");
is($cluster->query(1, "SELECT string_agg(source, ' ') FROM pg_extension_update_paths('paxoskv')"
	. " WHERE target = '$current' AND path IS NULL AND source = ANY ('{" . join(',', @earlier) . "}')"), '',
	'a path leads from each of them to the current one');

# ---------------------------------------------------------------- the same objects

create_extension();
my $fresh = objects();
cmp_ok(@$fresh, '>', 300, 'a fresh install: ' . @$fresh . ' lines of the catalog');
drop_extension();
is($cluster->query(1, "SELECT count(*) FROM pg_namespace WHERE nspname = 'paxoskv'"), 0, '... of which DROP leaves nothing');

for my $version (@earlier)
{
	create_extension($version);
	isnt(join("\n", @{ objects() }), join("\n", @$fresh), "$version is another one");
	is($cluster->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', "UPDATE from $version says nothing");
	is_deeply(objects(), $fresh, '... and makes the same objects as a fresh install');
	drop_extension();

	# by way of each version between
	for my $between (grep { $_ gt $version } @earlier)
	{
		create_extension($version);
		$cluster->query(1, "ALTER EXTENSION paxoskv UPDATE TO '$between'");
		$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
		is_deeply(objects(), $fresh, "... also from $version by way of $between");
		drop_extension();
	}
}

# ---------------------------------------------------------------- what users have built on paxos_status()

# Version 0.4.0 added columns to its result.
for my $version (grep { $_ lt '0.4.0' } @earlier)
{
	create_extension($version);
	$cluster->query(
		1, q{
		CREATE ROLE watcher;
		GRANT EXECUTE ON FUNCTION paxos_status() TO watcher;
		CREATE VIEW own_status AS SELECT * FROM paxos_status();
		CREATE VIEW own_role AS SELECT (paxos_status()).role, to_jsonb(s) ->> 'node_id' AS id FROM paxos_status() AS s;
		CREATE MATERIALIZED VIEW last_status AS SELECT * FROM paxos_status();
		GRANT SELECT ON own_status TO watcher});
	my $columns = 'SELECT count(*) FROM paxos_status() AS s, jsonb_object_keys(to_jsonb(s))';
	my $session = $cluster->client(1);
	is($session->ask($columns)->{value}, 22, "the new library serves paxos_status() of $version");
	$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
	is($session->ask($columns)->{value}, 26, '... UPDATE adds columns, also for open sessions');
	$cluster->wait_for('the node to start', sub { $cluster->status(1, 'role') eq 'unformed' });
	is($cluster->query(1, 'SET ROLE watcher; SELECT node_id, term IS NULL FROM paxos_status()'), '1|t', '... keeps privileges');
	is( $cluster->query(
			1, q{
			REFRESH MATERIALIZED VIEW last_status;
			SELECT s.role, r.*, l.role, (SELECT count(*) FROM jsonb_object_keys(to_jsonb(s)))
			FROM own_status AS s, own_role AS r, last_status AS l}),
		'unformed|unformed|1|unformed|22', "... and users' views work as before");
	my $definition = $cluster->query(1, "SELECT pg_get_viewdef('own_status')");
	is($cluster->try(1, "CREATE OR REPLACE VIEW own_status AS $definition")->{err}, '', '... and can be dumped and restored');
	$cluster->query(1, 'DROP VIEW own_status, own_role; DROP MATERIALIZED VIEW last_status; DROP OWNED BY watcher; DROP ROLE watcher');
	drop_extension();
}

# ---------------------------------------------------------------- users' grants

my @pg_dump = ('pg_dump', '-d', $cluster->node(1)->connstr('postgres'));
create_extension('0.3.0');
$cluster->query(1, 'CREATE ROLE auditor; CREATE ROLE leaver; GRANT EXECUTE ON FUNCTION paxos_sync TO leaver, PUBLIC');
$cluster->query(1, 'GRANT SELECT ON paxoskv.data TO auditor; GRANT EXECUTE ON FUNCTION paxos_get TO auditor; ALTER EXTENSION paxoskv UPDATE');
command_like(\@pg_dump, qr/^GRANT .*\b$_\b.* TO auditor;/m, "after the update from 0.3.0, a dump has the user's grant on $_") for qw(data paxos_get);
command_like(\@pg_dump, qr/^GRANT .*\bpaxos_sync\b.* TO PUBLIC;/m, '... and one to PUBLIC');
is($cluster->answer(1, 'DROP OWNED BY leaver; DROP ROLE leaver')->{state}, '00000', '... and such a grantee can be dropped');
drop_extension();

create_extension('0.7.0');
$cluster->query(1, q{
	GRANT EXECUTE ON FUNCTION paxos_lease, paxos_watch TO auditor;
	CREATE VIEW own_watch AS SELECT * FROM paxos_watch(NULL, '', '0');
	ALTER EXTENSION paxoskv UPDATE});
command_like(\@pg_dump, qr/^GRANT .*\b$_\(.* TO auditor;/m, "after the update from 0.7.0, a dump has the user's grant on $_") for qw(paxos_lease paxos_watch);
like($cluster->query(1, "SELECT pg_get_viewdef('own_watch')"), qr/paxos_watch\(/, '... and a view that calls a changed function stays');
is($cluster->answer(1, 'DROP VIEW own_watch; DROP OWNED BY auditor; DROP ROLE auditor')->{state}, '00000', '... and the grantee can be dropped');
drop_extension();

create_extension('0.4.0');
$cluster->query(1, 'CREATE VIEW own_history AS TABLE paxoskv.definitions');
is($cluster->try(1, 'ALTER EXTENSION paxoskv UPDATE; TABLE own_history')->{state}, '00000', "UPDATE keeps a user's view on the former DDL history");
$cluster->query(1, 'DROP VIEW own_history');
drop_extension();

create_extension('0.7.0');
$cluster->query(1, 'CREATE VIEW own_tables AS TABLE paxoskv.tables');
is($cluster->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '2BP01', '... and fails rather than drop a view on a removed object');
$cluster->query(1, 'DROP VIEW own_tables');
drop_extension();

# ---------------------------------------------------------------- a newer library, with which the server is started

my $oldest = $earlier[0];
create_extension($oldest);
$cluster->stop(1);
$cluster->start(1);
$cluster->comes_to_show(1, q{SELECT role, detail ~ 'older than version 0.7.0' FROM paxos_status()}, 'dormant|t', "with the extension at $oldest the node waits");
$cluster->query(1, q{ALTER EXTENSION paxoskv UPDATE TO '0.7.0'});
$cluster->wait_for('the node to start', sub { $cluster->try(1, q{SELECT paxos_put('apple', 'green')})->{ok} });
is($cluster->get(1, 'apple'), 'green', '... and from 0.7.0 on it serves its clients, without a restart');
$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
is($cluster->query(1, "SELECT paxos_get('apple'), paxos_insert('pear', 1)"), 'green|t', '... as it does after UPDATE');
is($cluster->try(1, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '00000', 'a second UPDATE is harmless');

done_testing();
