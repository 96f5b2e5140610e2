# The changelog's steps lead from each table engine of 0.7.0 to physical mode in this version.

use strict;
use warnings;

use PaxosKV::Engines;
use PaxosKV::Setup;
use Test::More;

my $released = "$ENV{TESTDIR}/released/0.7.0/pg";
plan skip_all => 'version 0.7.0 was not built: test/upgrade/make-released' if !-x "$released/bin/postgres";

for my $engine (@engines)
{
	subtest $engine => sub {
		my $cluster = PaxosKV::Setup->new(install_path => $released);
		$cluster->plain_server(1);
		succeed($cluster->set_up(1, 'init', '--yes'));
		join_others($cluster, 2, 3);
		fill($cluster, $engine);
		my $expected = contents($cluster, 1, $engine);

		succeed($cluster->ctl(1, 'replicate', 'replicated')) if $engine eq 'multi_writer';
		succeed($cluster->ctl(1, 'leave', '--keep', '--yes'));
		$cluster->query(1, 'ALTER DATABASE postgres RESET local_preload_libraries', database => 'template1');
		bless($cluster, 'PaxosKV::PhysicalSetup')->{is_physical} = 1;
		succeed($cluster->set_up(1, 'init', '--physical', '--yes'));
		for my $id (2, 3)
		{
			succeed($cluster->ctl($id, 'leave', '--yes'));
			succeed($cluster->set_up($id, 'join', '--discard-old', '--yes'));
		}
		if ($engine eq 'multi_writer')
		{
			# This is what happens to a user who has not turned the daily check off.
			$cluster->expect([ 1 .. 3 ], 'difference stall');
			recount_each_second($cluster, 1);
			$cluster->wait_for('0.7.0 to stop writing keys', sub { $cluster->try(1, "SELECT paxos_put('other', 'x')")->{err} =~ /has diverged/ });
		}
		upgrade($cluster);
		survives_recount_and_failover($cluster, $expected, $engine);
		is($cluster->try($cluster->primary, 'SELECT 1', user => 'app')->{err}, '', 'the application can log in');
		$cluster->discard;
	};
}

done_testing();
