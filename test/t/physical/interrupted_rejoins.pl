# A node rejoins by itself after a kill in any phase, with a tablespace and a separate pg_wal, and never replaces data unasked (U15, U20).

use strict;
use warnings;

use File::Path qw(make_path);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my %phases = (staged => 4, moving => 5);
my $tablespace;

sub location { my ($cluster, $id) = @_; return $cluster->node($id)->basedir . '/table space=x'; }

# The seed has data from before it was a node.
sub prepare
{
	my ($cluster) = @_;
	my $seed = $cluster->node(1);
	for my $id ($cluster->ids)
	{
		my ($data, $wal) = ($cluster->node($id)->data_dir, $cluster->node($id)->basedir . '/wal');
		rename "$data/pg_wal", $wal and symlink $wal, "$data/pg_wal" or die $!;
		make_path(location($cluster, $id));
	}
	$seed->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''\nwal_level = replica");
	$seed->start;
	$seed->safe_psql('postgres',
		"CREATE TABLESPACE s LOCATION '${\location($cluster, 1)}'; CREATE TABLE big TABLESPACE s AS SELECT generate_series(1, 10000) AS n");
	$tablespace = $seed->safe_psql('postgres', "ALTER SYSTEM RESET ALL; SELECT oid FROM pg_tablespace WHERE spcname = 's'");
	$seed->stop;
	symlink location($cluster, 2), $cluster->node(2)->data_dir . "/pg_tblspc/$tablespace";
	unlink $cluster->node(3)->data_dir . '/paxoskv_replace.signal';
	return;
}

my $cluster = PaxosKV::Physical->new(prepare => \&prepare, start => 0, conf => "paxoskv.primary_timeout = '3s'\n");
$cluster->start($cluster->ids);
ok($cluster->wait_for_log(3, qr/waits until all voters but one have the file/), 'with two possible seeds, the cluster waits for an order');
is($cluster->query($_, 'SELECT pg_is_in_recovery()'), 't', "... and node $_ is no primary") for $cluster->ids;
$cluster->permit_replacing(3);
ok($cluster->wait_for_log(3, qr/cannot clone the tablespace.*\n.*files of another server/), "a clone does not take another server's tablespace");
symlink location($cluster, 3), $cluster->node(3)->data_dir . "/pg_tblspc/$tablespace";
$cluster->populate;

my $sum = 50005000;

sub is_whole
{
	my ($id, $how, $what) = @_;
	my $data = $cluster->node($id)->data_dir;
	$cluster->is_everywhere('SELECT sum(n) FROM big', $sum, $what);
	is($cluster->rejoins($id) =~ s/\b(\w+)( \1)+/$1/gr, $how, "... by: $how");
	is(join(' ', readlink "$data/pg_tblspc/$tablespace", -l "$data/pg_wal"), location($cluster, $id) . ' 1', '... with its own directories');
	return;
}

sub kill_in_phase
{
	my ($id, $phase, $begin) = @_;
	my $node = $cluster->node($id);
	$node->append_conf('postgresql.auto.conf', "paxoskv.suspend_at = 'rejoin_phase_$phases{$phase}'");
	$begin->();
	$cluster->wait_for_log($id, qr/suspended at rejoin_phase_$phases{$phase}/);
	$cluster->kill($id);
	$node->adjust_conf('postgresql.auto.conf', 'paxoskv.suspend_at', undef);
	$cluster->change('UPDATE big SET n = n + 1 WHERE n % 100 = 0 OR n = 0; INSERT INTO big VALUES (1)');
	$sum = $cluster->query($cluster->primary, 'SELECT sum(n) FROM big');
	return $cluster->start($id);
}

for my $phase (qw(staged moving))
{
	my $id = $cluster->settle;
	$cluster->diverge('UPDATE big SET n = 0');
	kill_in_phase($id, $phase, sub { $cluster->node($id)->launch });
	is_whole($id, 'clone', "a former primary whose clone was killed in phase \"$phase\" rejoins");
}

for my $phase (qw(staged moving))
{
	my ($id) = $cluster->standbys;
	kill_in_phase($id, $phase, sub { $cluster->stop($id); $cluster->permit_replacing($id); $cluster->node($id)->launch });
	is_whole($id, 'clone', "a node whose clone was killed in phase \"$phase\" rejoins");
}

# ---------------------------------------------------------------- the primary fails while a clone is being installed

# The clone has WAL that the third node lacks.
{
	my $id = $cluster->settle;
	my $primary = $cluster->diverge('UPDATE big SET n = 0');
	my $node = $cluster->node($id);
	$node->append_conf('postgresql.auto.conf', "paxoskv.suspend_at = 'rejoin_phase_$phases{moving}'");
	$node->launch;
	$cluster->wait_for_log($id, qr/suspended at rejoin_phase_$phases{moving}/);
	$cluster->kill($_) for $id, $primary;
	$node->adjust_conf('postgresql.auto.conf', 'paxoskv.suspend_at', undef);
	$node->launch;
	ok($cluster->primary(not => $primary), 'a node that has just cloned helps to elect a primary');
	$cluster->start($primary);
	is_whole($id, 'clone', '... and rejoins');
	$cluster->rejoins($_) for $cluster->ids;
}

# ---------------------------------------------------------------- a new tablespace on a shared machine

{
	my $path = $cluster->node(1)->basedir . '/shared';
	make_path($path);
	my $primary = $cluster->change("CREATE TABLESPACE shared LOCATION '$path'; CREATE TABLE small TABLESPACE shared AS SELECT 7 AS n");
	my $where = "SELECT pg_tablespace_location(oid), (TABLE small) FROM pg_tablespace WHERE spcname = 'shared'";
	is($cluster->query($_, $where), "$path.node$_|7", "node $_ replays a tablespace into a directory of its own") for $cluster->standbys;
}

# ---------------------------------------------------------------- an order is withdrawn

{
	my ($id) = $cluster->standbys;
	my $primary = $cluster->primary;
	my $checkpointer = $cluster->query($primary, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
	$cluster->freeze_asleep($primary, $checkpointer);
	$cluster->rejoins($id);
	$cluster->permit_replacing($id);
	$cluster->wait_for_log($id, qr/is cloning the primary/);
	unlink $cluster->node($id)->data_dir . '/paxoskv_replace.signal';
	$cluster->resume($primary);
	is_whole($id, '', 'a node keeps its data if the order is withdrawn during the clone');
}

# ---------------------------------------------------------------- a file that the primary cannot read

{
	my $id = $cluster->settle;
	my $stray = $cluster->node($cluster->diverge('UPDATE big SET n = 0'))->data_dir . '/global/stray';
	append_to_file($stray, 'x');
	chmod 0, $stray;
	$cluster->start($id);
	ok($cluster->wait_for_log($id, qr/could not open file "[.\/]*global\/stray"/), 'an unreadable file on the primary is reported');
	unlink $stray;
	is_whole($id, 'clone', '... and the node keeps its data until it has a clone');
}

# ---------------------------------------------------------------- a stop wins

{
	my $id = $cluster->settle;
	my $node = $cluster->node($id);
	$cluster->diverge('UPDATE big SET n = 0');
	$node->append_conf('postgresql.auto.conf', "paxoskv.suspend_at = 'rejoin_phase_$phases{moving}'");
	$node->launch;
	$cluster->wait_for_log($id, qr/suspended at rejoin_phase/);
	$cluster->stop($id);
	ok($cluster->wait_for('all processes to end', sub { !$cluster->is_up($id) }), 'a server can be stopped while it installs a clone');
	$node->adjust_conf('postgresql.auto.conf', 'paxoskv.suspend_at', undef);
	$cluster->start($id);
	is_whole($id, 'clone', '... and rejoins later');
}

done_testing();
