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

my @directories = map { (data($_) . '/lost+found', data($_) . '/pg_wal/lost+found') } 2, 3;
mkdir($_, 0) or die "mkdir: $!" for @directories;
$cluster->query($_, 'SELECT pg_reload_conf()') for 2, 3;
ok($cluster->wait_for('the problem', sub { unreadable(1) eq '2' }), 'health reports nodes with a file that a clone could not read');
ok($cluster->wait_for_log(2, qr/cannot read "lost\+found"/), '... and their logs name it');

$cluster->change('ALTER DATABASE template1 ALLOW_CONNECTIONS false');
$cluster->diverge('CREATE TABLE lost ()');
$cluster->start(1);
my $primary = $cluster->settle;
is($cluster->rejoins(1), 'rewind', 'neither such a file nor a closed paxoskv.database prevents a rewind');

$cluster->change('ALTER DATABASE template1 ALLOW_CONNECTIONS true');
rmdir($_) or die "rmdir: $!" for @directories;
ok($cluster->wait_for('the repair', sub { unreadable($primary) eq '0' }), 'health notices that the files are gone');

done_testing();
