# What could keep a node from copying the primary either does not, or shows in paxos_health() beforehand.

use strict;
use warnings;

use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 3, conf => "paxoskv.database = 'template1'\n", start => 0);
$cluster->start($cluster->ids);
$cluster->settle;
$cluster->query(1, 'CREATE EXTENSION paxoskv', database => 'template1');
$cluster->rejoins($_) for $cluster->ids;

sub data { return $cluster->node($_[0])->data_dir; }
sub unreadable { return $cluster->try($_[0], "SELECT count(*) FROM paxos_health() WHERE problem LIKE '%cannot read%'", database => 'template1')->{out}; }

my @directories = (data(2) . '/lost+found', data(3) . '/base/1/lost+found', map { data($_) . '/pg_wal/lost+found' } 2, 3);
mkdir($_, 0) or die "mkdir: $!" for @directories;
$cluster->query($_, 'SELECT pg_reload_conf()') for 2, 3;
ok($cluster->wait_for('the problem', sub { unreadable(1) eq '2' }), 'health reports nodes with a file that a clone could not read');
ok($cluster->wait_for_log(2, qr/cannot read "lost\+found"/), '... and their logs name it');

rmdir($_) or die "rmdir: $!" for @directories;
ok($cluster->wait_for('the repair', sub { unreadable(1) eq '0' }), '... and notices that the files are gone');

$cluster->change('ALTER DATABASE template1 ALLOW_CONNECTIONS false');
$cluster->diverge('CREATE TABLE lost ()');
$cluster->start(1);
my $primary = $cluster->settle;
is($cluster->rejoins(1), 'clone', 'a closed paxoskv.database does not prevent a clone');
$cluster->change('ALTER DATABASE template1 ALLOW_CONNECTIONS true');

# A clone that meets the copy of a database's files has to be repeated.
{
	my ($standby) = $cluster->standbys;
	my $create = sub { $cluster->try($primary, "CREATE DATABASE $_[0] TEMPLATE template0 STRATEGY file_copy") };
	$cluster->wait_for('all nodes to be ready', sub { $cluster->try($primary, 'SELECT verdict FROM paxos_health()', database => 'template1')->{out} eq 'healthy' });
	unlike($create->('copied')->{err}, qr/wal_log/, 'a database is copied as requested');
	mkdir(data($primary) . '/lost+found', 0) or die "mkdir: $!";
	$cluster->permit_replacing($standby);
	$cluster->wait_for_log($standby, qr/is cloning the primary/);
	my $n = 0;
	ok($cluster->wait_for('the notice', sub { $create->('logged' . $n++)->{err} =~ /using strategy "wal_log", because node $standby/ }),
		'... but not while a node is cloning');
	my $start = $cluster->query($primary, 'SELECT pg_current_wal_insert_lsn()');
	$create->('measured');
	is($cluster->query($primary, "SELECT pg_current_wal_insert_lsn() - '$start' > 1000000"), 't', '... when its pages go through the WAL');
}

done_testing();
