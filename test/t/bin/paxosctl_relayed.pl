# The commands that concern one node reach that node, even if the role is relayed.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new(conf => "paxoskv.relay_roles = 'app'\nlog_statement = all\n");
my ($standby) = $cluster->standbys;
my $ctl = PaxosKV::Ctl->new($cluster, $standby);
my $log = $cluster->node($standby)->logfile;
$cluster->change('ALTER ROLE app SUPERUSER');

my (undef, $output) = $ctl->run_with("status\nput a written\nget a\n", '-U', 'app');
like($output, qr/written/, 'the prompt can still write after such a command');

for my $case (
	[ 'status', 'paxos_status' ], [ 'nodes', 'paxoskv.nodes' ], [ 'log', 'paxos_log' ], [ 'health', 'paxos_health' ], [ 'trim', 'paxos_trim' ])
{
	my ($command, $statement) = @$case;
	my $offset = -s $log;
	my ($status, undef, $errors) = $ctl->run('-U', 'app', $command);
	cmp_ok($status, '<', 2, "$command works") or diag($errors);
	ok(scalar(slurp_file($log, $offset) =~ /SELECT.*$statement/), '... and asks the given host');
}

$ctl->run('-U', 'app', 'put', '--ttl', '1 day', 'a', 'expiring');
my (undef, $export) = $ctl->run('-U', 'app', 'export', '-');
like($export, qr/"key":"a","value":"expiring","ttl":86\d+/, 'an export works through the relay');
$ctl->run_with($export, '-U', 'app', 'import', '-', '--partition', 'copy');
like(($ctl->run('export', '--partition', 'copy', '-'))[1], qr/"value":"expiring","ttl"/, 'so does an import, which an export on the standby itself sees');

done_testing();
