# Tablespaces that are dropped, aborted, moved or missing neither cost a node its data nor keep it from rejoining (U33).

use strict;
use warnings;

use File::Path qw(make_path);
use PaxosKV::Health;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "paxoskv.primary_timeout = '3s'\nautovacuum = off\nmax_wal_size = '1GB'\n");
my $disks = $cluster->node(1)->basedir;

sub data { return $cluster->node($_[0])->data_dir; }

# Creates a tablespace with a table of the same name, and returns the path of its link in a data directory.
sub create
{
	my ($name, $path) = @_;
	make_path($path);
	my $primary = $cluster->change("CREATE TABLESPACE $name LOCATION '$path'; CREATE TABLE $name TABLESPACE $name AS SELECT 1 AS n");
	return 'pg_tblspc/' . $cluster->query($primary, "SELECT oid FROM pg_tablespace WHERE spcname = '$name'");
}

subtest 'a second replay of a dropped tablespace' => sub {
	create('early', "$disks/reused");
	$cluster->change('VACUUM early; CHECKPOINT');
	$cluster->query(2, 'CHECKPOINT');
	$cluster->change('DELETE FROM early; DROP TABLE early; DROP TABLESPACE early');
	create('brief', "$disks/reused");
	$cluster->change('DROP TABLE brief; DROP TABLESPACE brief');
	create('late', "$disks/reused");
	$cluster->kill(2);
	$cluster->start(2);
	$cluster->is_everywhere('TABLE late', 1, 'keeps a later one in the same directory');
	is($cluster->rejoins(2), '', '... without a clone');
};

subtest 'a dropped tablespace that still has files on a standby' => sub {
	my $link = data(2) . '/' . create('stale', "$disks/stale");
	my $path = readlink $link;
	append_to_file(data(2) . '/' . $cluster->query(1, "SELECT pg_relation_filepath('stale')") . '0', 'rows');
	$cluster->change('DROP TABLE stale; DROP TABLESPACE stale');
	ok(!-l $link, 'loses its link');
	is(join('', map { slurp_file($_) } glob "$path/*.dropped-*/*/*0"), 'rows', '... but not its files');
	$cluster->transfer(2);
	ok($cluster->try(2, "CREATE TABLESPACE aborted LOCATION '$path'")->{ok}, '... and its directory can be used again');
};

subtest 'the link of an aborted tablespace' => sub {
	# The same state results if the primary fails between the record of CREATE TABLESPACE and its commit.
	$cluster->change("DELETE FROM pg_tablespace WHERE spcname = 'aborted'");
	$cluster->permit_replacing(1);
	$cluster->wait_for_log(1, qr/has replaced the data directory|pg_basebackup: error/);
	is($cluster->rejoins(1), 'clone', 'does not prevent a clone');

	rmdir $_ or die "could not remove $_: $!" for grep { !/dropped/ } glob "$disks/stale.node2/PG_*";
	symlink "$disks/stale.node2", "$disks/alias" or die $!;
	create('repeated', "$disks/alias");
	$cluster->transfer(1);
	$cluster->settle;
	$cluster->comes_to_show($_, "SELECT count(*) FROM pg_ls_dir('pg_tblspc')", 2, "is removed on node $_ after a change of the primary") for $cluster->ids;
	$cluster->is_everywhere('TABLE repeated', 1, '... without the files of a second attempt in its directory');
};

subtest 'a new tablespace in the directory from which the primary has moved another' => sub {
	my $link = data(1) . '/' . create('moved', "$disks/first");
	$cluster->change('CHECKPOINT');
	rename "$disks/first", "$disks/second" or die $!;
	unlink $link and symlink "$disks/second", $link or die $!;
	create('newer', "$disks/first");
	$cluster->change('INSERT INTO moved VALUES (2); DROP TABLE newer; DROP TABLESPACE newer; CHECKPOINT');
	$cluster->is_everywhere("SELECT sum(n), pg_relation_size('moved') FROM moved", '3|8192', 'leaves that one alone on the standbys');
};

subtest 'a directory that the standbys cannot create' => sub {
	make_path("$disks/locked/space");
	chmod 0500, "$disks/locked";
	$cluster->query(1, "CREATE TABLESPACE locked LOCATION '$disks/locked/space'; CREATE TABLE locked TABLESPACE locked AS SELECT 1 AS n");
	comes_to_report($cluster, 1, "degraded 2 standby .*needs the directory \"\Q$disks\E/locked/space.node2\"", 'is named by health, and commits go on');
	chmod 0700, "$disks/locked";
	$cluster->is_everywhere('TABLE locked', 1, '... and replay resumes once it can be created');
};

done_testing();
