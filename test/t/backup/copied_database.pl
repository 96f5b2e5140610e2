# A copy of the store's database beside it, on a member: for staging, for an application's tests.  A dump restores with all
# that depends on the extension; the rows there are anybody's; and nothing ever takes the copy for the store.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1, conf => "paxoskv.commit_timeout = '60s'\n");
my $node = $cluster->node(1);
my $rows = "SELECT string_agg(key || '=' || value, ' ' ORDER BY key) FROM paxoskv.kv";

sub tried { my ($database, $statement) = @_; return $cluster->try(1, $statement, database => $database); }
sub works { my ($database, $statement, $what) = @_; return is(tried($database, $statement)->{state}, '00000', $what); }

sub refused
{
	my ($database, $statement, $state, $why) = @_;
	my $answer = tried($database, $statement);
	is($answer->{state}, $state, "in $database $statement is $state");
	like($answer->{err}, $why, '... and says why');
	return;
}

sub serve_database
{
	my ($database) = @_;
	$node->append_conf('postgresql.conf', "paxoskv.database = '$database'\n");
	$node->restart;
	return;
}

# ---------------------------------------------------------------- a dump, restored

$cluster->query(1, $_) for q{SELECT paxos_batch('{color,tenant}', '{red,acme}')},
  q{CREATE VIEW colors AS SELECT value FROM paxoskv.data WHERE key = 'color'},
  q{CREATE TABLE tenants (id int, name text DEFAULT paxos_get('tenant'))}, q{INSERT INTO tenants VALUES (1)},
  q{CREATE PUBLICATION store FOR TABLE paxoskv.kv}, q{CREATE DATABASE staging};
my $dump = $node->data_dir . '/store.dump';
$node->command_ok([ 'pg_dump', '-Fc', '-f', $dump, 'postgres' ], 'pg_dump of the store\'s database');
$node->command_ok([ 'pg_restore', '--exit-on-error', '-d', 'staging', $dump ], '... is restored into another one');
is(tried('staging', $rows)->{out}, 'color=red tenant=acme', '... with the rows');
is(tried('staging', 'SELECT * FROM colors, tenants')->{out}, 'red|1|acme', '... and what depends on the extension');

refused('staging', $_, '55000', qr/is in database "postgres"/)
  for "SELECT paxos_get('color')", "SELECT paxos_put('color', 'blue')", 'SELECT paxos_sync()', 'SELECT role FROM paxos_status()',
  'INSERT INTO tenants VALUES (2)';
works('staging', "BEGIN; LOCK TABLE paxoskv.kv; UPDATE paxoskv.kv SET value = 'blue' WHERE key = 'color'; COMMIT", 'its rows can be locked and changed');
works('staging', 'SELECT FROM paxoskv.kv FOR UPDATE; REINDEX TABLE paxoskv.kv; VACUUM FULL paxoskv.kv', '... and what else a table is used for');
refused('staging', 'ALTER TABLE paxoskv.kv ADD COLUMN more text', '42501', qr/cannot change table/);
refused('staging', 'DROP INDEX paxoskv.kv_key', '42501', qr/cannot change table/);
refused('staging', 'DROP TABLE paxoskv.kv', '2BP01', qr/extension paxoskv requires it/);
is($cluster->query(1, $rows), 'color=red tenant=acme', 'the store has its own rows');
works('staging', 'TRUNCATE paxoskv.kv', 'the copy is emptied');
$node->command_ok([ 'pg_restore', '--exit-on-error', '--data-only', '--disable-triggers', '-n', 'paxoskv', '-d', 'staging', $dump ],
	'... and the rows are restored again');
is(tried('staging', $rows)->{out}, 'color=red tenant=acme', '... which are there');
works('staging', "UPDATE paxoskv.kv SET value = 'blue' WHERE key = 'color'", '... and changed again');

# ---------------------------------------------------------------- what programs do with their test databases

works('postgres', 'CREATE DATABASE copy TEMPLATE staging', 'the copy can be copied');
works('copy', 'DROP SCHEMA public CASCADE; CREATE SCHEMA public', '... emptied');
like(tried('copy', 'CREATE EXTENSION paxoskv')->{err}, qr/WARNING: .*do not work in this database.*HINT:  Connect to database "postgres"/s,
	'... and given the extension again, with a warning');
works('copy', 'DROP EXTENSION paxoskv', '... which goes');
works('postgres', 'DROP DATABASE copy', '... as the database does');
works('postgres', "CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0", 'a database in another encoding');
is(tried('latin', 'CREATE EXTENSION paxoskv')->{state}, '00000', '... can have it, too');
refused('postgres', 'CREATE DATABASE copy TEMPLATE postgres', '55006', qr/apply worker is connected/);

# ---------------------------------------------------------------- the copy is not taken for the store's database

works('postgres', 'ALTER DATABASE staging RENAME TO renamed', 'the copy gets another name');
is($cluster->get(1, 'color'), 'red', '... and the store is where it was');
$cluster->expect(1, 'difference stall', like => qr/invalid rows were loaded|initial data/);
serve_database('renamed');
$cluster->wait_for('apply to stop', sub { (tried('renamed', 'SELECT detail FROM paxos_status()')->{out} // '') =~ /Apply has stopped/ });
refused('renamed', $_, '55000', qr/differs from what was written: "default" "color"/)
  for "SELECT paxos_get('color')", "SELECT paxos_put('color', 'green')";
refused('postgres', 'DELETE FROM paxoskv.kv', '42501', qr/cannot change rows/);

# also where nobody has changed a row: it lacks what came since
serve_database('postgres');
$cluster->wait_for('the store', sub { $cluster->try(1, "SELECT paxos_put('color', 'green')")->{ok} });
works('renamed', "UPDATE paxoskv.kv SET value = 'red' WHERE key = 'color'", 'the copy is as it was when it was dumped');
serve_database('renamed');
$cluster->wait_for('apply to stop', sub { (tried('renamed', 'SELECT detail FROM paxos_status()')->{out} // '') =~ /do not match the cluster's initial data/ });
refused('renamed', "SELECT paxos_get('color')", '55000', qr/do not match the cluster's initial data/);
serve_database('postgres');
$cluster->wait_for('the store', sub { $cluster->try(1, 'SELECT paxos_sync()')->{ok} });
is($cluster->query(1, $rows), 'color=green tenant=acme', 'named again, the store\'s database is the store');
is($cluster->query(1, 'SELECT agrees FROM paxos_verify()'), 't', '... and whole');
works('postgres', 'DROP DATABASE renamed', 'the copy goes without ado');

done_testing();
