# The preStop hook of a pod drains its node, as docs/operating/restarting.md describes.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Moving qw(ask);
use PaxosKV::Serving;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

sub drain_script { return slurp_file("$ENV{TESTDIR}/$_[0]") =~ /^drain\(\).*?<<-'SQL'\n(.*?)\tSQL$/ms ? $1 : die "no drain() in $_[0]"; }
is(drain_script('deploy/ansible/roles/paxoskv/files/node') =~ s/^\t+\\set ON_ERROR_STOP .*\n//gmr,
	drain_script('docker/members'), 'the Ansible role drains as the image does, except that it stops at a failed transfer');

my $cluster = PaxosKV::Serving->moving;
$cluster->comes_to_show(1, 'SELECT count(*) FROM paxoskv.read_successors() WHERE obstacle IS NULL AND node_id <> 1', 2, 'there are successors');
# A handover ends the primary's connections, so only a standby has any to wait for.
$cluster->transfer(2);
my $node = $cluster->node(1);
my $wire = $cluster->wire(1);
local @ENV{qw(PGHOST PGPORT POSTGRES_USER POSTGRES_DB PATH)} =
  ($node->host, $node->port, $cluster->query(1, 'SELECT user'), 'postgres', "$ENV{TESTDIR}/docker:$ENV{PATH}");
my $hook = IPC::Run::start([qw(members spare 10 600)], '>', \my $output, '2>', \my $errors);
$cluster->wait_for('a smart shutdown', sub { $node->log_contains(qr/received smart shutdown request/) });
is($cluster->wire(1)->login->{state}, '57P03', 'a new client is sent on');
is(ask($wire, 'INSERT INTO t VALUES (1)'), 'INSERT 0 1', 'an open session keeps working');
undef $wire;
ok($hook->finish, 'the hook ends when that has disconnected');
is($errors, '', '... without an error');
$cluster->wait_for('the server to stop', sub { !-e $node->data_dir . '/postmaster.pid' });
$node->stop('fast', fail_ok => 1);

# An idle secondary is drained too.  Otherwise the fast shutdown would disconnect a client that connects after the hook has counted
# the sessions.  A local session keeps the server running for the last check.
$cluster->start(1);
my $bystander = $cluster->client(1);
$bystander->ask('SELECT 1');
$cluster->settle;
ok(IPC::Run::run([qw(members spare 10 600)]), 'the hook does not wait on a secondary without relayed sessions');
is($cluster->wire(1)->login->{state}, '57P03', '... but that refuses new clients too');
$cluster->stop(1);

done_testing();
