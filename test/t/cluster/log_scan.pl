# The harness fails a test whose server has logged an alarm, unless the test has announced exactly that.

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir();
my $prelude = <<'PERL';
use PaxosKV::Cluster;
use Test::More;
my $node = PostgreSQL::Test::Cluster->new('plain');
my $cluster = bless { node => { 1 => $node } }, 'PaxosKV::Cluster';
sub logs { PostgreSQL::Test::Utils::append_to_file($node->logfile, "12:00 [1] $_[0]\n") }
sub dies_of { logs("LOG:  server process (PID 7) was terminated by signal $_[0]: Signal") }
sub loads { logs('LOG:  paxoskv has loaded the rows of node 2 as of slot 9') }
PERL
my $count = 0;

# Runs the code as a test of its own, and checks its exit status and the kinds of alarm that it reports.
sub ends_with
{
	my ($expected, $name, $code) = @_;
	my $file = "$directory/log_scan_case" . ++$count . '.pl';
	append_to_file($file, "$prelude$code; pass; done_testing;");
	IPC::Run::run([ $^X, $file ], '>&', \my $output);
	return is(join(' ', $? >> 8, $output =~ /unannounced (\w+)/g), $expected, $name) || diag $output;
}

ends_with('1 crash', 'a real server: an announced SIGKILL does not excuse a SIGABRT', <<'PERL');
$cluster = PaxosKV::Cluster->new(nodes => 1);
for my $signal (qw(KILL ABRT))
{
	my $offset = -s $cluster->node(1)->logfile;
	$cluster->signal(1, $signal, $cluster->worker_pid(1, 'apply'));
	$cluster->node(1)->wait_for_log(qr/ready to accept connections/, $offset);
}
$cluster->discard
PERL
ends_with('1 kill crash assertion assertion difference stall snapshot', 'each kind fails a test', <<'PERL');
dies_of(9);
logs($_) for 'PANIC:  no', 'TRAP: failed Assert("x")', 'LOG:  paxoskv consensus worker: assertion "x" failed',
  "WARNING:  the replicated schemas of node 2 differ from the primary's", 'LOG:  paxoskv apply has stopped at slot 3';
loads
PERL
ends_with('0', 'announced alarms and quoted messages pass',
	q{$cluster->expect(1, 'kill'); dies_of(9); logs("LOG:  statement: SELECT 'it differs from that'")});
ends_with('1 kill kill', 'an announcement has a beginning and an end',
	q{dies_of(9); $cluster->expect(1, 'kill'); dies_of(9); $cluster->expect_no_more; dies_of(9)});
ends_with('1 snapshot', 'one announced snapshot does not excuse a second', q{$cluster->expect_snapshot(1); loads; loads});
ends_with('1 snapshot', '... nor does a requested one', q{logs('LOG:  statement: SELECT paxos_resync()'); loads; loads});
ends_with('1 kill crash snapshot', 'rotated and truncated logs count',
	q{dies_of(9); $node->rotate_logfile; dies_of(11); truncate $node->logfile, 0; loads});
ends_with('3 crash', "a test's own exit status is kept", q{dies_of(6); exit 3});
ends_with('0', 'a refused statement is retried only after a fault', <<'PERL');
my $refusal = { state => '53000', err => 'there is no primary' };
ok(!$cluster->should_retry($refusal, 'inf'));
$cluster->freeze(1);
ok($cluster->should_retry($refusal, 'inf'))
PERL

done_testing();
