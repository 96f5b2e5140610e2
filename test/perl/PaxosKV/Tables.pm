package PaxosKV::Tables;

# What the tests of replicated tables have in common.  Statements run with search_path = replicated, public.

use strict;
use warnings;

use Exporter 'import';
use PaxosKV::Cluster;
use Test::More;

our @EXPORT = qw(run_sql state_of defining define is_everywhere all_agree pad_table join_by_snapshot);

sub _with_path { return "SET search_path = replicated, public; $_[0]"; }

# The output of statements that must succeed, run after the node has caught up.
sub run_sql
{
	my ($cluster, $id, $sql) = @_;
	return $cluster->query($id, _with_path("SELECT 1 WHERE paxos_sync() IS NULL;\n$sql"));
}

sub state_of { my ($cluster, $id, $sql) = @_; return $cluster->answer($id, _with_path($sql))->{state}; }

sub defining { return join ';', map { 'SELECT paxos_define(' . PaxosKV::Cluster::quote($_) . ')' } @_; }

sub define { my ($cluster, @ddl) = @_; return $cluster->query(($cluster->up_ids)[0], defining(@ddl)); }

# Without an expected result, any that all nodes share will do.
sub is_everywhere
{
	my ($cluster, $query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @results = map { run_sql($cluster, $_, $query) } $cluster->up_ids;
	return is_deeply(\@results, [ ($expected // $results[0]) x @results ], $name);
}

sub all_agree
{
	my ($cluster, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @ids = $cluster->up_ids;
	return is($cluster->agreeing($ids[0]), scalar @ids, $name);
}

# Makes a table that has rows too large for one command, so that each node has to rewrite it by itself.
sub pad_table
{
	my ($cluster, $table) = @_;
	return define($cluster, "ALTER TABLE $table ADD padding text", "ALTER TABLE $table ALTER padding TYPE text USING repeat('x', 5000000)");
}

# The logs are trimmed first, so that the new node cannot replay them.
sub join_by_snapshot
{
	my ($cluster, $id, $settings) = @_;
	my @ids = $cluster->up_ids;
	$cluster->wait_until_equal;
	$cluster->query($_, 'CHECKPOINT; SELECT paxos_trim()') for @ids;
	my $address = $cluster->new_server($id, $settings);
	$cluster->query($ids[0], "SET statement_timeout = '@{[ $cluster->patience ]}s'; SELECT paxos_add_node($id, '$address')");
	$cluster->wait_until_formed;
	$cluster->wait_until_equal;
	return;
}

1;
