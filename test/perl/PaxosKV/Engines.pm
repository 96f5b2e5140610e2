package PaxosKV::Engines;

# Data that the table engines of version 0.7.0 have written, and the checks with which each way of leaving them ends.

use strict;
use warnings;

use Exporter 'import';
use PaxosKV::Health;
use PaxosKV::Physical;
use PaxosKV::Setup;
use PaxosKV::Soak qw(succeed);
use PostgreSQL::Test::Utils;
use Test::More;

our @EXPORT = qw(@engines fill contents engines_in_use upgrade join_others recount_each_second survives_recount_and_failover succeed);
our @engines = qw(multi_writer primary_mode);

@PaxosKV::PhysicalSetup::ISA = qw(PaxosKV::Physical PaxosKV::Setup);

my %tables = (multi_writer => 'replicated.orders', primary_mode => 'shop.orders');
my $columns = '(id serial PRIMARY KEY, item text)';

sub table_of { return $tables{ $_[0] }; }

# Starts the engine on node 1, and writes rows and keys.
sub fill
{
	my ($cluster, $engine) = @_;
	if ($engine eq 'multi_writer')
	{
		$cluster->query($_, q{CREATE ROLE app LOGIN PASSWORD 'secret'}) for $cluster->up_ids;
		$cluster->query(1, "SELECT paxos_define('CREATE TABLE orders $columns')");
	}
	else
	{
		$cluster->query(1, "CREATE SCHEMA shop; SELECT paxos_replicate('shop')");
		$cluster->query(1, "CREATE ROLE app LOGIN PASSWORD 'secret'; CREATE TABLE shop.orders $columns; GRANT SELECT ON shop.orders TO app");
	}
	$cluster->query(1, "INSERT INTO $tables{$engine} (item) SELECT 'pear ' || n FROM generate_series(1, 100) AS n");
	return $cluster->query(1, "SELECT paxos_put('k' || n % 3, n::text) FROM generate_series(1, 5) AS n");
}

# Returns the rows, the keys with their revisions, and what a role may do.  Only primary mode replicates roles.
sub contents
{
	my ($cluster, $id, @used) = @_;
	my @queries = map { "TABLE $tables{$_} ORDER BY id" } @used;
	push @queries, "SELECT rolpassword, has_table_privilege('app', 'shop.orders', 'SELECT') FROM pg_authid WHERE rolname = 'app'"
	  if grep { $_ eq 'primary_mode' } @used;
	return $cluster->query($id, join ';', 'SELECT paxos_sync() IS NOT NULL', @queries,
		"SELECT key, value, revision FROM paxoskv.data WHERE key LIKE 'k_' ORDER BY key");
}

# Runs the changelog's query.
sub engines_in_use
{
	my ($cluster, $id) = @_;
	my ($query) = slurp_file("$ENV{TESTDIR}/CHANGELOG.md") =~ /-c "\s*(SELECT EXISTS.*?multi_writer)"/s or die 'the changelog has no query';
	return $cluster->query($id, $query);
}

sub join_others
{
	my ($cluster, @ids) = @_;
	for my $id (@ids)
	{
		$cluster->plain_server($id);
		succeed($cluster->set_up($id, 'join', '--yes'));
	}
	return;
}

# Restarts the nodes with this version, one by one.
sub upgrade
{
	my ($cluster) = @_;
	for my $id (reverse $cluster->ids)
	{
		$cluster->restart_with(undef, $id);
		$cluster->wait_for("node $id to rejoin", sub { $cluster->try($id, 'SELECT bool_and(connected) FROM paxoskv.nodes')->{out} eq 't' });
	}
	$cluster->query($_, 'ALTER EXTENSION paxoskv UPDATE') for $cluster->isa('PaxosKV::Physical') ? $cluster->settle : $cluster->ids;
	return;
}

# Physical mode has no paxos_verify().
sub recount_each_second { my ($cluster, $id) = @_; return succeed($cluster->ctl($id, 'settings', 'set', 'paxoskv.verify_interval', '1s')); }

sub survives_recount_and_failover
{
	my ($cluster, $expected, @used) = @_;
	my $is_physical = $cluster->isa('PaxosKV::Physical');
	my $first = $is_physical ? $cluster->settle : $cluster->wait_for_leader;
	if ($is_physical)
	{
		recount_each_second($cluster, $first);
		sleep 3;
	}
	else
	{
		is($cluster->agreeing($first), 3, 'the state hashes agree');
	}
	ok($cluster->put($first, 'recounted', 'x'), 'keys can be written after a recount');
	comes_to_be_healthy($cluster, $first, 'the cluster is healthy');
	$cluster->kill($first);
	my $next = $is_physical ? $cluster->primary : $cluster->wait_for_leader(not => $first);
	is(contents($cluster, $next, @used), $expected, 'rows, roles, keys and revisions are intact after a failover');
	ok($cluster->put($next, 'after', 'x'), '... keys can be written');
	# A sequence that had lost its position would give a duplicate.
	is($cluster->try($next, "INSERT INTO $tables{$_} (item) SELECT 'fig' FROM generate_series(1, 200)")->{err}, '', "... and so can $tables{$_}")
	  for @used;
	return;
}

1;
