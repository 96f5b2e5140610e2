# A witness's disk fills, both data nodes are lost, and a witness has WAL that the cluster has abandoned (U48, U49).

use strict;
use warnings;

use PaxosKV::Disk;
use PaxosKV::Physical;
use PaxosKV::Repository;
use PostgreSQL::Test::Utils;
use Test::More;

sub stored { my ($cluster, $id) = @_; return $cluster->node($id)->data_dir . '/pg_wal/pgsql_tmp_stored'; }
sub write_segment { my ($cluster, $id) = @_; return $cluster->try($id, 'INSERT INTO t VALUES (1); SELECT pg_switch_wal(); SELECT pg_sleep(0.3)'); }

subtest "the witness's disk fills while the standby is down" => sub {
	plan skip_all => 'only root can mount small disks' if !$ENV{PAXOSKV_TEST_DISKS};
	my $archive = PostgreSQL::Test::Utils::tempdir();
	my $disk = PaxosKV::Disk->new(9)->path;
	my $cluster = PaxosKV::Physical->new(
		witness => 3,
		conf => "wal_level = replica\narchive_mode = on\narchive_command = 'test ! -e $archive/outage'\n",
		prepare => sub { system_or_bail('mv', $_[0]->node(3)->data_dir, $disk); $_[0]->node(3)->{_basedir} = $disk });
	my $problems = sub { $cluster->query(1, "SELECT string_agg(p::text, ' ') FROM paxos_health() AS p WHERE verdict <> 'healthy'") };
	my $total = 0;
	my $fill = sub {
		for (1 .. 30)
		{
			my $result = write_segment($cluster, 1);
			return $result->{err} if !$result->{ok};
			$total++;
		}
		return 'no refusal';
	};
	$cluster->stop(2);
	is($fill->(), 'no refusal', 'commits go on for as long as the archive works');

	append_to_file("$archive/outage", '');
	like($fill->(), qr/53100: cannot write while WAL nearly fills the disk of a witness/, 'otherwise the primary refuses writes');
	ok($cluster->wait_for('health to say so', sub { $problems->() =~ /witness.*disk/ }), '... and health says why');
	$cluster->start(2);
	ok($cluster->wait_for('a write', sub { write_segment($cluster, 1)->{ok} }), 'writes resume once the standby is back');
	$cluster->is_everywhere('SELECT count(*) FROM t', $total + 1, '... and only the acknowledged ones are there');
	ok($cluster->wait_for('the witness to trim', sub { (`df -m --output=avail $disk` =~ /(\d+)/)[0] > 200 }), '... and the witness has room again');
	$cluster->stop($_, 'immediate') for $cluster->up_ids;
};

subtest 'both data nodes are lost' => sub {
	my $repository = PaxosKV::Repository->new;
	my $outage = PostgreSQL::Test::Utils::tempdir() . '/outage';
	my $cluster = PaxosKV::Physical->new(
		witness => 3,
		conf => "wal_level = replica\narchive_mode = on\narchive_command = 'test ! -e $outage && " . $repository->archive_command . "'\n");
	$repository->run($cluster->node(1), @$_) for ['stanza-create'], [ 'backup', '--start-fast' ];
	# The archive gets neither the WAL nor the history file of the last timeline.
	append_to_file($outage, '');
	# Nor may the witness skip what the data nodes get while it is away.
	$cluster->stop(3);
	write_segment($cluster, 1) for 1 .. 2;
	$cluster->query(1, 'SELECT pg_sleep(7)');
	$cluster->start(3);
	$cluster->settle;
	$cluster->transfer(2);
	write_segment($cluster, 2) for 1 .. 2;
	$cluster->settle;
	$cluster->kill(1);
	write_segment($cluster, 2);
	$cluster->query(2, 'INSERT INTO t VALUES (1)');
	$cluster->kill(2);

	my ($restore, $copy) = slurp_file("$ENV{TESTDIR}/docs/operating/witness.md") =~ /pgbackrest --stanza=main (restore .*)\n(?s:.*?)^ +sudo -u postgres (cp .*)/m;
	my $node = $cluster->node(1);
	my $copied = PostgreSQL::Test::Utils::tempdir() . '/stored';
	system_or_bail('cp', '-r', stored($cluster, 3), $copied);
	$repository->run($node, split ' ', $restore);
	system_or_bail('sh', '-c', $copy =~ s{/tmp/stored}{$copied}r =~ s{/var/lib/postgresql/15/main}{$node->data_dir}er);
	$node->launch;
	$cluster->wait_for('the recovery to end', sub { $cluster->try(1, 'SELECT NOT pg_is_in_recovery()')->{out} eq 't' });
	is($cluster->query(1, 'SELECT count(*) FROM t'), 6, "a backup and the witness's WAL restore every commit");
	$cluster->stop($_, 'immediate') for $cluster->up_ids;
};

# See partial_record.pl.  Replay is waiting for the next segment, and does not look at the fetched one.
subtest "a candidate's WAL ends with the first part of a record" => sub {
	my $cluster = PaxosKV::Physical->new(witness => 3, database => 'shop', conf => "paxoskv.primary_timeout = '3s'\n");
	$cluster->suspend_worker(1, 'apply worker');
	$cluster->settle;
	$cluster->freeze(1, $cluster->pids_like(1, qr/paxoskv steward/));
	$cluster->wait_for('another primary', sub { $cluster->query(2, 'SELECT pg_is_in_recovery()') eq 'f' });
	my $segment = $cluster->query(1, 'SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
	$cluster->query(1, "SELECT pg_logical_emit_message(false, '', repeat('x', 20000000))");
	$cluster->kill(1);
	unlink grep { m{/([0-9A-F]{24})$} && $1 gt $segment } glob $cluster->node(1)->data_dir . '/pg_wal/*';
	$cluster->disarm(1);
	$cluster->query($cluster->primary, 'INSERT INTO t VALUES (1)');
	$cluster->kill(2);
	$cluster->start(1);
	is($cluster->query($cluster->primary, 'SELECT count(*) FROM t'), 1, 'it replays the timeline that it has fetched');
	$cluster->stop($_, 'immediate') for $cluster->up_ids;
};

subtest 'a witness has WAL that an election has abandoned' => sub {
	my $cluster = PaxosKV::Physical->new(nodes => 5, witness => 5, conf => "paxoskv.primary_timeout = '4s'\n");
	my $client = $cluster->client(1);
	$cluster->freeze_asleep(1, split ' ', $cluster->query(1, "SELECT pid FROM pg_stat_replication WHERE application_name <> 'paxoskv node 5'"));
	$client->send("INSERT INTO t SELECT 100 FROM pg_logical_emit_message(true, 'long', repeat('x', 20000000))");
	$cluster->wait_for_commits(1, 1);
	my $lsn = $cluster->query(1, 'SELECT pg_current_wal_flush_lsn()');
	$cluster->wait_for('the witness', sub { $cluster->query(1, "SELECT bool_or(flush_lsn >= '$lsn') FROM pg_stat_replication") eq 't' });
	$cluster->kill($_) for 5, 1;
	my $primary = $cluster->primary;
	$cluster->start(5);
	$cluster->settle;
	my ($behind, $other) = $cluster->standbys;
	$cluster->kill($behind);
	$cluster->query($primary, 'INSERT INTO t VALUES (1)');
	pass('it acknowledges the new timeline');
	$cluster->kill($_) for $primary, $other;
	$cluster->start(1, $behind);
	is($cluster->query($cluster->primary, 'SELECT sum(n) FROM t'), 1, '... and a candidate gets that from it, without the abandoned commit');
};

done_testing();
