# A cluster of 0.4.0 with keys, multi-writer tables, primary mode and relayed sessions is upgraded with all nodes stopped.
# Afterwards, the backup and the archive that 0.4.0 wrote are restored into new clusters.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PaxosKV::Relay;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.4.0";
plan skip_all => -r "$released/missing" ? slurp_file("$released/missing") : 'not made: test/upgrade/make-released'
  if !-x "$released/pg/bin/postgres";

my $directory = PostgreSQL::Test::Utils::tempdir();
my ($backup, $archive) = ("$directory/old.pxb", "$directory/archive");

# Each failover has to wait for the primary's timeout.
my $cluster = PaxosKV::Primary->new(install_path => "$released/pg", conf => <<'SETTINGS');
listen_addresses = '127.0.0.1'
paxoskv.relay_roles = 'app'
paxoskv.primary_timeout = '5s'
SETTINGS
my $old_ctl = PaxosKV::Ctl->new($cluster);
is(($old_ctl->run('--version'))[1], "paxosctl 0.4.0\n", 'the client is that of the release');

sub relayed { my ($id, $script) = @_; return PaxosKV::Relay::login($cluster, $id, 'user=app password=apple', $script); }

# Writes through every running node in all three data models, and runs DDL in primary mode.
my $writes = 0;

sub work
{
	my ($when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $primary = $cluster->primary;
	for my $id ($cluster->up_ids)
	{
		$writes++;
		is( relayed($id, qq{
				ALTER TABLE orders ADD c$writes int DEFAULT $writes;
				INSERT INTO orders (item) VALUES ('$when');
				SELECT current_setting('paxoskv.node_id'), count(*) FROM orders}),
			"$primary|$writes", "$when: a session on node $id writes on the primary, and no row is lost");
		$cluster->put($id, "key $writes", $when);
		$cluster->query($id, "SET default_transaction_read_only = off; INSERT INTO replicated.events VALUES ($writes)");
	}
	return;
}

sub enforces_policy
{
	my ($of, $id, $when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $as_app = 'SET default_transaction_read_only = off; SET ROLE app';
	my @states = map { $of->answer($id, "$as_app; SELECT paxos_put('$_', 'x', 'config')")->{state} } qw(app/1 other app/2);
	return is("@states", '00000 42501 53400', "$when: node $id enforces the grant and the quota");
}

my $grant_all = 'GRANT ALL ON ALL FUNCTIONS IN SCHEMA public TO app';
my $revoke_all = 'REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM app';

# Returns whether each node has granted an ordinary function, and an administrative one.
sub granted
{
	my $sql = q{SELECT paxos_sync(); SELECT count(*) FROM orders;
		SELECT has_function_privilege('app', 'paxos_unlock'::regproc, 'EXECUTE'), has_function_privilege('app', 'paxos_dump_tables'::regproc, 'EXECUTE')};
	return join ' ', map { (split /\n/, $cluster->query($_, $sql))[-1] } $cluster->ids;
}

my $data = q{
	SELECT paxos_sync() > 0;
	SELECT * FROM orders ORDER BY id;
	SELECT * FROM replicated.events ORDER BY id;
	SELECT * FROM paxoskv.definitions ORDER BY slot;
	SELECT * FROM paxoskv.kv WHERE partition IN ('default', 'config') ORDER BY partition, key};

# ---------------------------------------------------------------- all nodes run 0.4.0

$cluster->as_app('CREATE TABLE orders (id serial PRIMARY KEY, item text)');
$cluster->query(
	$cluster->primary, q{
	ALTER ROLE app PASSWORD 'apple';
	GRANT paxoskv_writer TO app;
	SELECT paxos_define('CREATE TABLE events (id int PRIMARY KEY)');
	SELECT paxos_restrict('config');
	SELECT paxos_grant('app', 'read, write', 'config', 'app/');
	SELECT paxos_set_quota('config', max_keys => 1)});
for my $id ($cluster->ids)
{
	$cluster->query($id, 'SELECT paxos_sync()');
	$cluster->wait_for("the relay role on node $id", sub { $cluster->query($id, "SELECT to_regrole('${\PaxosKV::Relay::ROLE}')") });
}
work('before the upgrade');
enforces_policy($cluster, 1, 'before the upgrade');

like(join(' ', $old_ctl->run('backup', '--fast', $backup)), qr/^0 /, '0.4.0 takes a backup');
my $backed_up = $cluster->query(1, $data);
my $archiver = $old_ctl->start('archive', $archive);
$cluster->wait_for('the base backup', sub { () = glob "$archive/*.pxb" });
work('after the base backup');

# The lagging node will replay these entries of 0.4.0 with the new library, and the others will recover from a crash.
my ($lagging) = $cluster->secondaries;
$cluster->query($cluster->primary, $grant_all);
is(granted(), 't|t t|t t|t', 'a blanket grant of 0.4.0 includes the administrative functions');
$cluster->stop($lagging, 'immediate');
$cluster->wait_until_formed;
work('without one node');
$cluster->query($cluster->primary, 'CREATE INDEX CONCURRENTLY ON orders (item)');
$cluster->stop($_, 'immediate') for $cluster->up_ids;

# ---------------------------------------------------------------- the new library with the old SQL objects

$cluster->restart_with(undef, $cluster->ids);
$cluster->wait_until_formed;
$cluster->is_same_everywhere('after the restart');
work('new libraries');
enforces_policy($cluster, $_, 'new libraries') for $cluster->ids;
is($cluster->query($_, 'SELECT paxos_sync() > 0; SELECT count(*) FROM paxoskv.schema_history'), "t\n0", "node $_ has dropped its DDL history")
  for $cluster->ids;
is($cluster->answer($cluster->primary, 'CREATE EXTENSION citext; CREATE CAST (varchar AS uuid) WITH INOUT')->{err},
	'', 'an extension and a cast are replicated');
$cluster->resync(($cluster->secondaries)[0], 'orders');
my $failed = $cluster->primary;
$cluster->kill($failed);
$cluster->wait_until_formed;
work('after a snapshot and a failover');
$cluster->start($failed);
$cluster->wait_until_formed;
$cluster->is_same_everywhere('before the update');

like($cluster->answer(3, 'SET ROLE app; SELECT paxos_dump_tables()')->{err}, qr/42501.*grant on all/s, 'the upgraded node ignores that grant');
$cluster->comes_to_show(3, "SELECT detail ~ '$revoke_all' FROM paxos_status()", 't', '... and warns of it');
$cluster->query($cluster->primary, "BEGIN; $revoke_all; $grant_all; COMMIT");
is(granted(), 't|f t|f t|f', '... until it is repeated on the primary');

# ---------------------------------------------------------------- the new SQL objects

my ($first, $last) = $cluster->secondaries;
for my $id ($first, $cluster->primary, $last)
{
	is($cluster->answer($id, 'ALTER EXTENSION paxoskv UPDATE')->{err}, '', "node $id updates the extension");
	$cluster->query($cluster->primary, "SELECT paxos_define('ALTER TABLE events ADD c$id int')");
	work("node $id updated");
}
enforces_policy($cluster, 3, 'after the upgrade');
$cluster->is_same_everywhere('after the upgrade');
is($cluster->agreeing(1), 3, 'the state hashes agree');

my $revision = $cluster->put(1, 'last', 'x');
my $archived = $cluster->query(1, $data);
$cluster->wait_for('the archiver', sub { $cluster->query(1, "SELECT revision >= $revision FROM paxoskv.archives") eq 't' });
$archiver->{handle}->signal('TERM');
is((PaxosKV::Ctl::finish($archiver))[0], 0, 'the archiver of 0.4.0 has run throughout the upgrade');
is(scalar(() = glob "$archive/*.pxb"), 1, '... without needing another base backup');
$cluster->stop($_, 'immediate') for $cluster->ids;

# ---------------------------------------------------------------- restores

for my $case ([ backup => $backup, $backed_up ], [ archive => $archive, $archived ])
{
	my ($kind, $path, $expected) = @$case;
	my $restored = PaxosKV::Primary->new(nodes => 1, replicate => 0);
	like(join(' ', PaxosKV::Ctl->new($restored)->run('restore', $path)), qr/^0 /, "the $kind of 0.4.0 is restored");
	is($restored->query($restored->primary, $data), $expected, '... with its keys, rows and DDL');
	is($restored->try_as_app('INSERT INTO orders DEFAULT VALUES')->{err}, '', '... and its role and sequence');
	enforces_policy($restored, 1, "restored $kind");
	$restored->stop(1);
}

done_testing();
