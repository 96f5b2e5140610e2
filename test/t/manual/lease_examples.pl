# docs/using/leases.md as its readers use it: its loops are those that test/drivers/run runs, and each recipe's statements work.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_formed;
my $page = slurp_file("$ENV{TESTDIR}/docs/using/leases.md");

# ---------------------------------------------------------------- the loops

for my $file (qw(psycopg/watch.py sqlalchemy/watch.py node-postgres/watch.js pgx/watch/main.go jdbc/Watch.java psql/watch.sh))
{
	my $loop = slurp_file("$ENV{TESTDIR}/drivers-source/$file") =~ s/^(?=.)/    /mgr;
	ok(index($page, $loop) >= 0, "the page has $file word for word");
}

# ---------------------------------------------------------------- recipes

my $client = $cluster->patient_client(1);

sub works
{
	my ($statement, $what) = @_;
	die "the page has not: $statement\n" if index($page, $statement) < 0;
	my $answer = $cluster->ask($client, $statement);
	is($answer->{state}, '00000', $what) or diag(join "\n", @{ $answer->{rows} });
	return $answer;
}

works(q{SELECT paxos_lease_put(paxos_lease(), 'services/api/7', '10.0.0.7:80')}, 'a registry of services');
works(q{SELECT paxos_lease_put(paxos_lease('1 day'), 'flags/sale', 'on')}, 'a flag that expires');
is($cluster->get(2, 'services/api/7') . $cluster->get(2, 'flags/sale'), '10.0.0.7:80on', '... which others see');
my $token = works(q{SELECT paxos_lock('report') AS token}, 'a lock')->{value};
my ($claim) = $page =~ /^    (SELECT paxos_txn\(.*"lease".*\));$/m or die 'the page has no put under a lease';
like($cluster->ask($client, $claim =~ s/4711/$token/r)->{value}, qr/"succeeded": true/, '... under which a name is taken');
my ($txn) = $page =~ /^    (SELECT paxos_txn\(.*"report".*\));$/m or die 'the page has no transaction';
$txn =~ s/4711/$token/;
like($cluster->ask($client, $txn)->{value}, qr/"succeeded": true/, '... whose token is checked');
$cluster->put(1, 'jobs/1', 'x');
my $job = works(q{SELECT paxos_try_lock('jobs/1') AS token, paxos_get('jobs/1')}, 'a queue')->{value};
my ($done) = $page =~ /^    (SELECT paxos_txn\([^;]*results.*?\));$/ms or die 'the page has no end of a job';
$done =~ s/4711/(split ' ', $job)[0]/e;
like($cluster->ask($client, $done =~ s/\n/ /gr)->{value}, qr/"succeeded": true/, '... whose job is done');
is($cluster->get(2, 'jobs/1') . $cluster->get(2, 'results/1'), 'done', '... with its result');
is(works(q{SELECT paxos_unlock('jobs/1')}, 'its lock')->{value}, 't', '... is given back');
done_testing();
