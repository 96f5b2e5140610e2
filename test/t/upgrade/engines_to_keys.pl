# A node that is upgraded while it uses a table engine changes nothing, and can go back to 0.7.0.  The changelog's steps then lead to a
# cluster of keys.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PaxosKV::Engines;
use PostgreSQL::Test::Utils;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

sub log_files { my ($node) = @_; return join '', map { slurp_file($_) } grep { -f } glob $node->data_dir . '/paxoskv/{,*/}*'; }

sub is_refused_untouched
{
	my ($cluster, $engine) = @_;
	my ($node, $table) = ($cluster->node(3), PaxosKV::Engines::table_of($engine));
	my $refusal = qr/has tables that paxoskv 0\.7\.0 replicates.*HINT:  Reinstall 0\.7\.0/s;
	$cluster->stop(3);
	my $log = log_files($node);
	$cluster->restart_with(undef, 3);
	$cluster->comes_to_show(3, 'SELECT role FROM paxos_status()', 'dormant', 'an upgraded node takes no part');
	like($cluster->try(3, $_)->{err}, $refusal, "... and refuses $_")
	  for "INSERT INTO $table VALUES (-1)", "TRUNCATE $table", "DROP TABLE $table", 'ALTER EXTENSION paxoskv UPDATE', "SELECT paxos_put('k0', 'x')";
	like(join(' ', PaxosKV::Ctl->new($cluster, 3)->run('backup', PostgreSQL::Test::Utils::tempdir() . '/backup')), qr/^2 .*$refusal/s, '... and backups');
	command_like([ $node->installed_command('pg_dump'), $node->connstr('postgres') ], qr/\tpear 100$/m, 'pg_dump has its rows');
	$cluster->query(1, "INSERT INTO $table (item) VALUES ('plum'); SELECT paxos_put('k1', 'meanwhile')");
	$cluster->stop(3);
	ok($log ne '' && log_files($node) eq $log, 'its log is unchanged, while the others have gone on');
	$cluster->restart_with($released, 3);
	$cluster->wait_until_formed;
	return is(contents($cluster, 3, $engine), contents($cluster, 1, $engine), 'it catches up under 0.7.0');
}

for my $engine (@engines)
{
	subtest $engine => sub {
		my $cluster = PaxosKV::Cluster->new(install_path => $released);
		my $ctl = PaxosKV::Ctl->new($cluster, 1);
		fill($cluster, $engine);
		contents($cluster, 3, $engine);
		is(engines_in_use($cluster, 3), $engine eq 'primary_mode' ? 't|f' : 'f|t', "the changelog's query names the engine");
		is_refused_untouched($cluster, $engine);

		my $expected = contents($cluster, 1, $engine);
		succeed(join ' ', $ctl->run('replicate', 'replicated')) if $engine eq 'multi_writer';
		$cluster->wait_for('a healthy cluster', sub { ($ctl->run('health'))[0] == 0 });
		succeed(join ' ', $ctl->run('stop-replicating', '--all'));
		$cluster->wait_for("node $_ to leave the engines", sub { engines_in_use($cluster, $_) eq 'f|f' }) for $cluster->ids;
		my $backup = $cluster->back_up(1);
		upgrade($cluster);
		$cluster->query(2, 'SELECT paxos_resync()');
		survives_recount_and_failover($cluster, $expected, $engine);
		my $keys = contents($cluster, ($cluster->up_ids)[0]);
		$cluster->discard;
		is(contents(PaxosKV::Cluster->restored($backup), 1), $keys, 'a backup that 0.7.0 took after those steps is restored');
	};
}

subtest 'a cluster of keys with a damaged index' => sub {
	my $cluster = PaxosKV::Cluster->new(install_path => $released);
	$cluster->put(3, 'k0', 'first');
	my @indexes = split ' ', $cluster->query(3, "SELECT pg_relation_filepath(indexrelid) FROM pg_index WHERE indrelid = 'paxoskv.kv'::regclass");
	$cluster->stop(3);
	PaxosKV::Node::overwrite($cluster->node(3)->data_dir . "/$_", 0, 'x' x 8192) for @indexes;
	$cluster->expect(3, 'snapshot failed_snapshot');
	$cluster->restart_with(undef, 3);
	$cluster->wait_for('the repair', sub { $cluster->try(3, 'SELECT paxos_resync()')->{ok} });
	is($cluster->get(3, 'k0'), 'first', 'the check for an engine does not prevent a repair');
};

done_testing();
