# The commands that concern one node reach that node, even if the role is relayed.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Primary->new(conf => "paxoskv.relay_roles = 'app'\nlog_statement = all\n");
my ($secondary) = $cluster->secondaries;
my $ctl = PaxosKV::Ctl->new($cluster, $secondary);
my $log = $cluster->node($secondary)->logfile;
$cluster->query($cluster->primary, 'ALTER ROLE app SUPERUSER; SET paxoskv.new_objects = local; CREATE SCHEMA old; CREATE TABLE old.t (a int)');
$cluster->query($secondary, 'SELECT paxos_sync()');

my (undef, $output) = $ctl->run_with("status\nput a written\nget a\n", '-U', 'app');
like($output, qr/written/, 'the prompt can still write after such a command');

for my $case (
	[ 'status', 'paxos_status' ], [ 'nodes', 'paxoskv.nodes' ], [ 'snapshots', 'snapshot_progress' ], [ 'log', 'paxos_log' ],
	[ 'health', 'paxos_health' ], [ 'trim', 'paxos_trim' ], [ 'replicate old', 'snapshot_progress' ], [ 'resync', 'paxos_resync' ])
{
	my ($command, $statement) = @$case;
	my $offset = -s $log;
	my ($status, undef, $errors) = $ctl->run('-U', 'app', split / /, $command);
	cmp_ok($status, '<', 2, "$command works") or diag($errors);
	ok(scalar(slurp_file($log, $offset) =~ /SELECT.*$statement/), '... and asks the given host');
}

done_testing();
