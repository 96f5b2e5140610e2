# A node of this version takes nothing from a table engine that 0.7.0 has started without it: no entry, no snapshot and no backup.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Engines;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

my $empty = PaxosKV::Cluster->new(nodes => 1);
my $own_keys = "SELECT key, value FROM paxoskv.kv WHERE partition = 'default' ORDER BY key";
my $refusal = qr/the backup has tables that only paxoskv 0\.7\.0 can restore/;

# Returns a cluster of 0.7.0 that has started the engine while node 3 was down.
sub without_node_3
{
	my ($engine) = @_;
	my $cluster = PaxosKV::Cluster->new(install_path => $released);
	$cluster->put(1, 'before', 'x');
	# An engine starts only once node 3 has reported that it supports it.  A quota waits for the same report.
	$cluster->query(1, "SELECT paxos_set_quota('other', max_keys => 1)");
	$cluster->wait_until_equal;
	$cluster->stop(3);
	fill($cluster, $engine);
	$cluster->expect(3, 'stall failed_snapshot', like => qr/only paxoskv 0\.7\.0/);
	return $cluster;
}

# Returns the slot.
sub stops_after_upgrade
{
	my ($cluster) = @_;
	my $first = $cluster->query(1, "SELECT min(slot) FROM paxos_log(1, 1000) WHERE kind IN ('define', 'transaction')");
	$cluster->restart_with(undef, 3);
	my $stop = $cluster->wait_for('apply to stop', sub { slurp_file($cluster->node(3)->logfile) =~ /(apply has stopped at .*\n.*\n)/ && $1 });
	like($stop, qr/at slot $first: .*only paxoskv 0\.7\.0 can replicate.*HINT:  Reinstall 0\.7\.0/s, "an upgraded node stops at the engine's first entry");
	is($cluster->query(3, $own_keys), 'before|x', '... with the keys from before it');
	return $first;
}

sub refuses_snapshot
{
	my ($cluster, $slot) = @_;
	$cluster->wait_until_connected(3);
	like($cluster->answer(3, 'SELECT paxos_resync()')->{err}, qr/the snapshot has tables that only paxoskv 0\.7\.0/, 'a snapshot is refused');
	return is($cluster->query(3, "$own_keys; SELECT applied_slot + 1 FROM paxos_status()"), "before|x\n$slot", '... and the keys stay');
}

sub catches_up_after_downgrade
{
	my ($cluster, $engine) = @_;
	$cluster->restart_with($released, 3);
	$cluster->wait_until_formed;
	return is(contents($cluster, 3, $engine), contents($cluster, 1, $engine), 'the node catches up under 0.7.0');
}

sub restore_from_pipe
{
	my ($cluster) = @_;
	return join ' ', PaxosKV::Ctl->new($empty)->run_with(slurp_file($cluster->back_up(1)), 'restore', '-');
}

sub is_reopened
{
	like($empty->try(1, 'SELECT paxos_sync()')->{err}, qr/being restored/, '... which leaves the target closed');
	succeed(join ' ', PaxosKV::Ctl->new($empty)->run('restore', '--cancel'));
	return is($empty->query(1, "SELECT count(*) FROM paxos_prefix('')"), 0, '... until --cancel reopens it, empty');
}

subtest 'multi-writer tables' => sub {
	my $cluster = without_node_3('multi_writer');
	my $slot = stops_after_upgrade($cluster);

	# Otherwise the call would be refused because the others have not stopped.
	$cluster->stop($_) for 1, 2;
	$cluster->wait_for('node 3 to be alone', sub { $cluster->query(3, 'SELECT count(*) FROM paxoskv.nodes WHERE NOT connected') == 2 });
	like($cluster->try(3, 'SELECT paxos_recover(force => true)')->{err},
		qr/cannot skip the entry of slot $slot, because paxoskv 0\.7\.0 can apply it/, 'paxos_recover() does not skip that entry');
	$cluster->start(1, 2);
	$cluster->query($_, 'SELECT paxos_sync()') for 1, 2;
	refuses_snapshot($cluster, $slot);
	catches_up_after_downgrade($cluster, 'multi_writer');

	# The manifest does not mention such tables, so the restore has begun when they arrive.
	like(restore_from_pipe($cluster), qr/^2 .*standard input has tables that paxoskv 0\.7\.0 replicates/s, 'paxosctl refuses a backup from a pipe');
	is_reopened();
	my $chunks = $cluster->query(1, "SELECT string_agg(chunk, '' ORDER BY n) FROM paxos_backup() WITH ORDINALITY AS b (chunk, n) WHERE n > 1");
	my $restore = "BEGIN; SELECT paxos_restore_begin('\\x0000', 1000); SELECT paxos_restore_write('$chunks'); SELECT paxos_restore_finish()";
	like($empty->try(1, $restore)->{err}, $refusal, 'the server refuses it from any other client');
	is_reopened();
	$cluster->discard;
};

subtest 'primary mode' => sub {
	my $cluster = without_node_3('primary_mode');
	stops_after_upgrade($cluster);
	catches_up_after_downgrade($cluster, 'primary_mode');
	like(restore_from_pipe($cluster), qr/^2 .*$refusal/s, 'the server refuses a backup from a pipe');
	is($empty->try(1, "SELECT count(*) FROM paxos_prefix('')")->{out}, 0, '... before it closes the target');
	$cluster->discard;
};

# 0.7.0 refuses the first of the changelog's steps once it has heard from a node of this version.
subtest 'the others leave the engines' => sub {
	my $cluster = without_node_3('multi_writer');
	my $ctl = PaxosKV::Ctl->new($cluster, 1);
	succeed(join ' ', $ctl->run('replicate', 'replicated'));
	refuses_snapshot($cluster, stops_after_upgrade($cluster));
	succeed(join ' ', $ctl->run('stop-replicating', '--all'));
	$cluster->wait_for("node $_ to leave the engines", sub { engines_in_use($cluster, $_) eq 'f|f' }) for 1, 2;
	is($cluster->answer(3, 'SELECT paxos_resync()')->{err}, '', 'paxos_resync() succeeds once the others have left the engines');
	$cluster->put(3, 'k0', 'through node 3');
	is(contents($cluster, 3), contents($cluster, 1), '... and the node has their keys');
	is($cluster->agreeing(1), 3, '... and their state hash');
};

done_testing();
