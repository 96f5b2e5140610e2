# Replicated tables in a rolling upgrade from 0.3.0: nodes of both versions decide alike, and the new format begins only when all
# members can apply it (W22).  And DDL is refused while a member cannot have replicated tables at all.

use strict;
use warnings;

use PaxosKV::Cluster;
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
for my $id ($cluster->ids)
{
	$cluster->node($id)->{_install_path} = "$released/pg";
	$cluster->start($id);
	$cluster->create_extension($id);
}
$cluster->wait_until_formed;

# Restarts a node with the given installation; undef is the current version.
sub restart_with
{
	my ($id, $install_path) = @_;
	$cluster->stop($id);
	$cluster->node($id)->{_install_path} = $install_path;
	$cluster->start($id);
	$cluster->wait_until_formed;
	$cluster->wait_until_connected($id);
	return;
}

sub upgrade { return restart_with($_[0], undef); }

my $round = 0;

# DDL and writes of every kind through each node.
sub work
{
	my ($name) = @_;
	for my $id ($cluster->ids)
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

# Until the extension is updated, the cluster can go back, with what the new version has written to its logs and tables.
upgrade($_) for $cluster->ids;
work('new libraries with the old extension');
my $lease = $cluster->query(1, q{SELECT paxos_lease('1 day')});
$cluster->query(1, "SELECT paxos_lease_put($lease, 'written by', 'the new version')");
restart_with($_, "$released/pg") for $cluster->ids;
work('downgraded');
is($cluster->get(2, 'written by'), 'the new version', '... with its keys');
is($cluster->query(2, "SELECT ttl = '1 day', keys FROM paxoskv.leases WHERE lease = $lease"), 't|1', '... and its leases');

upgrade(1);
$cluster->query(1, 'ALTER EXTENSION paxoskv UPDATE');
work('one node upgraded');
is(state_of($cluster, 1, defining($_)), '0A000', "refused beside nodes of 0.3.0: $_")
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
work('snapshots beside nodes of 0.3.0');

upgrade($_) for 2, 3;
$cluster->query(2, 'ALTER EXTENSION paxoskv UPDATE');
work('one node with the new library and the old objects');
ok(!is_format_2(), '... which keeps the old format');

my $history = 'SELECT paxos_sync() > 0; SELECT slot, sql FROM paxoskv.definitions ORDER BY slot';
my $old_history = $cluster->query(3, $history);
$cluster->query(3, 'ALTER EXTENSION paxoskv UPDATE');
$cluster->wait_for('the switch', \&is_format_2);
is($cluster->query(3, $history), $old_history, 'the switch of the format adds no row to paxoskv.definitions');
my ($dump) = run_command([ 'pg_dump', '-d', $cluster->node(3)->connstr('postgres') ]);
like($dump, qr/^COPY paxoskv\.dumped_definitions .*\n(?:\d+\t\w.*\n)+\\\.$/m, '... or to a dump');
work('all nodes upgraded');
is(state_of($cluster, 1, defining('ALTER TABLE events ADD note text')), '00000', 'an index that only 0.3.0 would create is not in the way of DDL');
is(state_of($cluster, 1, q{SELECT paxoskv.restore_ddl('CREATE INDEX ON events USING brin (id int4_minmax_multi_ops, n)', NULL)}), '00000', '... or of a restore');
$cluster->stop(3);
$cluster->stop(1);
$cluster->start(1);
$cluster->wait_for('a majority', sub { $cluster->answer(1, 'SELECT paxos_sync()')->{ok} });
is(state_of($cluster, 1, defining('ALTER TABLE items ADD t timestamptz DEFAULT now()')), '00000', 'the format stays when a member is not heard from');
$cluster->start(3);
$cluster->wait_until_formed;
join_by_snapshot($cluster, 4);
work('a new node gets a history of both formats');

done_testing();
