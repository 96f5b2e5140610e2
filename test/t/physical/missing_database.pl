# Nodes copy the primary through paxoskv.database, so a new cluster cannot start without it.  The log says what to do, and that works.

use strict;
use warnings;

use PaxosKV::Physical;
use Test::More;

my $cluster = PaxosKV::Physical->new(nodes => 2, start => 0);

sub start_with
{
	my ($database) = @_;
	$cluster->stop($_) for $cluster->up_ids;
	$cluster->node($_)->append_conf('postgresql.conf', "paxoskv.database = '$database'") for $cluster->ids;
	return $cluster->start($cluster->ids);
}

start_with('keys');
ok($cluster->wait_for_log(1, qr/waiting for database "keys".*\n.*DETAIL: .*\n.*HINT: .*paxoskv\.database/), 'the log names a remedy for a missing database');

start_with('postgres');
$cluster->change('CREATE DATABASE keys');
start_with('keys');
$cluster->query($cluster->primary, 'CREATE EXTENSION paxoskv', database => 'keys');
$cluster->query($cluster->primary, "SELECT paxos_put('apple', 'green')", database => 'keys');
is($cluster->query($cluster->settle, "SELECT paxos_get('apple')", database => 'keys'), 'green', '... which works');

done_testing();
