# A cluster of 0.3.0 is upgraded with all nodes stopped.  Its multi-writer tables keep format 1, and privileges, backups and primary mode
# wait, until all members have updated the extension (W22, V7).  DDL is refused while a member cannot have such tables at all.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Tables;
use PostgreSQL::Test::Utils;
use Test::More;

subtest 'members without the objects or the schema' => sub {
	my $cluster = PaxosKV::Cluster->new(nodes => 2, start => 0);
	$cluster->start($_) for 1, 2;
	$cluster->create_extension(1);
	$cluster->query(2, q{CREATE SCHEMA replicated; CREATE EXTENSION paxoskv VERSION '0.2.0'});
	$cluster->wait_until_formed;
	my $create = defining('CREATE TABLE t (id int PRIMARY KEY)');
	like($cluster->answer(1, $create)->{err}, qr/55000: node 2 needs ALTER EXTENSION paxoskv UPDATE/, 'DDL names the node that is not updated');
	$cluster->query(2, 'ALTER EXTENSION paxoskv UPDATE');
	$cluster->wait_for('its report', sub { $cluster->answer(1, $create)->{err} =~ /55000: node 2 .* own schema "replicated" is renamed/ });
	$cluster->query(2, 'ALTER SCHEMA replicated RENAME TO mine');
	$cluster->wait_for('its schema', sub { $cluster->answer(1, $create)->{ok} });
	run_sql($cluster, 2, 'INSERT INTO t VALUES (1)');
	is_everywhere($cluster, 'TABLE t', 1, 'the remedies of the hints work');
	$cluster->stop($_) for 1, 2;
};

my $released = "$ENV{TESTDIR}/released/0.3.0";
if (!-x "$released/pg/bin/postgres")
{
	note(-r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released');
	done_testing();
	exit;
}

my $cluster = PaxosKV::Cluster->new(nodes => 3, grows => 1, start => 0);

# This comes first, so that it uses the current paxosctl.
my $ctl = PaxosKV::Ctl->new($cluster, 1);
my $backup = PostgreSQL::Test::Utils::tempdir() . '/upgraded.pxb';
$cluster->restart_with("$released/pg", $cluster->ids);
$cluster->create_extension($_) for $cluster->ids;
$cluster->wait_until_formed;

my $round = 0;

# DDL and writes of every kind through each node.
sub work
{
	my ($name) = @_;
	for my $id ($cluster->up_ids)
	{
		$round++;
		run_sql($cluster, $id, defining("ALTER TABLE items ADD c$round int DEFAULT $round") . <<"SQL");
;INSERT INTO items (code, x, q) VALUES ($round, '<?xml version="1.0"?><a/>', 'a & (b & c)'), (-$round, NULL, NULL);
UPDATE items SET code = code + 1000 WHERE code = $round;
UPDATE items SET c$round = 0 WHERE code < 0;
DELETE FROM items WHERE code = 1 - $round;
SQL
	}
	return all_agree($cluster, $name);
}

sub is_format_2 { return run_sql($cluster, 1, 'SELECT bool_or(inputs IS NOT NULL) FROM paxoskv.ddl_history') eq 't'; }

define($cluster, 'CREATE TABLE items (id bigserial PRIMARY KEY, code int UNIQUE, x xml, q tsquery)',
	'CREATE TABLE events (id int PRIMARY KEY, n int)', 'CREATE INDEX ON events USING brin (id int4_minmax_multi_ops, n)');
work('all nodes of 0.3.0');

like(join(' ', $ctl->run('backup', $backup)), qr/^2 .*needs paxoskv 0.4.0 or later/s, 'a server of 0.3.0 cannot be backed up');
my $lease = $cluster->query(1, q{SELECT paxos_lease('1 day')});
$cluster->query(1, "SELECT paxos_lease_put($lease, 'written by', '0.3.0')");

# Node 3 will apply these entries of 0.3.0 with the new library.
$cluster->stop(3);
$cluster->wait_for_leader(not => 3);
work('without node 3');
$cluster->restart_with(undef, $cluster->ids);
$cluster->wait_until_formed;
$cluster->wait_until_connected($_) for $cluster->ids;
work('new libraries with the old extension');
is($cluster->get(3, 'written by'), '0.3.0', '... with its keys');
is($cluster->query(3, "SELECT ttl = '1 day', keys FROM paxoskv.leases WHERE lease = $lease"), 't|1', '... and its leases');
$cluster->query(3, q{SELECT paxos_txn('[]', '[{"op": "increment", "key": "n"}, {"op": "delete_prefix", "prefix": "written"}]', '[]')});
is($cluster->query(1, q{SELECT paxos_get('n'), paxos_get('written by')}), '1|', 'later operations on keys need only the library');
like(join(' ', $ctl->run('backup', $backup)), qr/^2 .*ALTER EXTENSION paxoskv UPDATE/s, 'a backup needs the update');

$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
work('one node updated');
my @calls = (q{paxos_grant('public', 'read', 'team')}, q{paxos_restrict('team')}, q{paxos_set_quota('team', 100)});
like($cluster->answer(1, "SELECT $_")->{err}, qr/55000: node [23] .*ALTER EXTENSION paxoskv UPDATE/s, "$_ is refused")
  for @calls, q{paxos_replicate('public')};
is(state_of($cluster, 1, defining($_)), '0A000', "refused in format 1: $_")
  for q{ALTER TABLE items ADD t timestamptz DEFAULT 'now()'}, 'ALTER TABLE items ADD t timestamptz DEFAULT now()', 'CREATE SEQUENCE s START 9223372036854775807';
{
	# An update from the upgraded node, of a row that another node has changed meanwhile.
	my ($client, $apply) = ($cluster->patient_client(1), $cluster->worker_pid(1, 'apply'));
	kill 'STOP', $apply;
	run_sql($cluster, 2, 'UPDATE items SET c1 = 7');
	my $slot = $cluster->status(2, 'applied_slot');
	$client->ask($_) for 'BEGIN', 'UPDATE replicated.items SET c1 = 8';
	$client->send('COMMIT');
	$cluster->wait_for('its command', sub { $cluster->status(2, 'applied_slot') > $slot });
	kill 'CONT', $apply;
	is($client->await($cluster->patience)->{state}, '40001', 'a conflict is judged by the contents of rows');
}
$cluster->wait_for("a snapshot for node $_", sub { $cluster->answer($_, 'SELECT paxos_resync()')->{ok} }) for 1, 2;
work('snapshots in format 1');

$cluster->query(2, 'ALTER EXTENSION paxoskv UPDATE');
work('one node with the new library and the old objects');
ok(!is_format_2(), '... which keeps the old format');

my $history = 'SELECT paxos_sync() > 0; SELECT slot, sql FROM paxoskv.definitions ORDER BY slot';
my $old_history = $cluster->query(3, $history);
$cluster->query(3, 'CREATE ROLE paxoskv_admin LOGIN');
is($cluster->try(3, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '42710', 'the update does not make an existing login an administrator');
$cluster->query(3, 'ALTER ROLE paxoskv_admin NOLOGIN; CREATE ROLE owner; GRANT paxoskv_admin TO owner WITH ADMIN OPTION');
is($cluster->try(3, 'ALTER EXTENSION paxoskv UPDATE')->{state}, '42710', '... nor a role that another one controls');
$cluster->query(3, 'DROP ROLE owner');
like($cluster->try(3, 'ALTER EXTENSION paxoskv UPDATE')->{err}, qr/\A[^\n]*WARNING: .*"paxoskv_admin"/, '... and warns about any other');
$cluster->wait_for('the switch', \&is_format_2);
is($cluster->query(3, $history), $old_history, 'the switch of the format adds no row to paxoskv.definitions');
my ($dump) = run_command([ 'pg_dump', '-d', $cluster->node(3)->connstr('postgres') ]);
like($dump, qr/^COPY paxoskv\.dumped_definitions .*\n(?:\d+\t\w.*\n)+\\\.$/m, '... or to a dump');
work('all nodes upgraded');
is(state_of($cluster, 1, defining('ALTER TABLE events ADD note text')), '00000', 'an index that only 0.3.0 would create is not in the way of DDL');
is(state_of($cluster, 1, q{SELECT paxoskv.restore_ddl('CREATE INDEX ON events USING brin (id int4_minmax_multi_ops, n)', NULL)}), '00000', '... or of a restore');
is($cluster->answer(1, "SELECT $calls[0]")->{state}, '00000', 'after the update, a grant works');
$cluster->stop(3);
$cluster->stop(1);
$cluster->start(1);
$cluster->wait_for('a majority', sub { $cluster->answer(1, 'SELECT paxos_sync()')->{ok} });
is(state_of($cluster, 1, defining('ALTER TABLE items ADD t timestamptz DEFAULT now()')), '00000', 'the format stays when a member is not heard from');
is($cluster->answer(1, 'SELECT ' . join ', ', @calls)->{state}, '00000', '... and so do privileges');
$cluster->start(3);
$cluster->wait_until_formed;
join_by_snapshot($cluster, 4);
work('a new node gets a history of both formats');
like(join(' ', $ctl->run('backup', $backup)), qr/^0 /, 'the upgraded cluster is backed up');
$cluster->wait_for('primary mode', sub { $cluster->answer(1, "SELECT paxos_replicate('public')")->{ok} });
$cluster->query(1, 'CREATE TABLE t AS SELECT 7 AS a');
is($cluster->query(4, 'SELECT paxos_sync() > 0; TABLE t'), "t\n7", '... and can use primary mode');

done_testing();
