# paxosctl's commands for replicated schemas, and what the status shows of the primary and of replay.  frozen/primary/adoption.pl has
# the adoption of a whole database.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use Test::More;

my $cluster = PaxosKV::Primary->new(replicate => 0, conf => "paxoskv.max_apply_delay = -1\n");
my $ctl = PaxosKV::Ctl->new($cluster, 2, 1, 3);

# No node can take over while the secondaries copy an adopted schema, so a slow copy causes a warning.  healing.pl tests that.
sub result_of { my @result = @_; return join('|', @result) =~ s/paxosctl: WARNING:  no other node could take over.*\n.*\n.*\n//r; }
sub run { return result_of($ctl->run(@_)); }
sub run_on { my ($id, @arguments) = @_; return result_of(PaxosKV::Ctl->new($cluster, $id)->run(@arguments)); }

my $released = 'node_id,role,leader_id,quorum,chosen_slot,applied_slot,row_count,detail';
like(run('status', '--csv'), qr/^0\|$released\n/, 'without a replicated schema, status has the released columns');
like(run('transfer-primary', 1), qr/^2\|\|.*no primary/s, '... and there is no primary to transfer');
like(run('replicate', 'missing'), qr/^2\|\|.*schema "missing" does not exist/, 'a missing schema is an error');
like(run('stop-replicating', @$_), qr/^2\|\|.*usage/, "stop-replicating needs a schema or --all: (@$_)") for [], [ '--all', 'public' ];
is($ctl->complete(join ' ', $ctl->command('replicate', 'p')), "public\n", 'Tab completes schemas');

# ---------------------------------------------------------------- an empty schema, and the status

{
	local $ENV{PATH} = '/nonexistent';
	like(run('replicate', 'public'), qr/^0\|\d+\n\|$/, 'an empty schema is replicated without pg_dump');
	like(run('replicate', 'public'), qr/^0\|\d+\n\|$/, '... and so is any other, because the server makes the dump');
}
is($cluster->primary, 2, 'the first host has become the primary');
$cluster->query(2, 'CREATE TABLE t (a int)');
$cluster->comes_to_show($_, 'SELECT is_primary, term > 0, replay_lag, replay_error FROM paxoskv.stat_node',
	($_ == 2 ? 't' : 'f') . '|t|0|', "stat_node on node $_") for $cluster->ids;
like(run('status', '--csv'), qr/^0\|$released,primary_id,replay_lag,replay_error\n(?:\d,.*,2,0,\n){3}\|$/, 'status shows the primary');

my $reader = $cluster->client(3);
$reader->ask($_) for 'BEGIN', 'SELECT * FROM t';
$cluster->query(2, 'ALTER TABLE t ADD b int; INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)');
$cluster->comes_to_show(3, 'SELECT replay_lag >= 3 FROM paxos_status()', 't', 'a node whose replay is blocked shows its lag');
is($cluster->status(2, 'replay_lag'), 0, '... and the primary has none');
$reader->ask('COMMIT');
$cluster->comes_to_show(3, 'SELECT replay_lag FROM paxos_status()', 0, '... nor has that node, once it has caught up');

# ---------------------------------------------------------------- transfers

like(run('transfer-primary', 9), qr/^2\|\|.*not a member/s, 'the primary cannot be transferred to a stranger');
my ($term) = run('transfer-primary', 1) =~ /^0\|(\d+)\n/;
$cluster->comes_to_show(3, 'SELECT primary_id, term FROM paxos_status()', "1|$term", 'transfer-primary prints the new term');
like(run_on(3, 'replicate', 'public'), qr/^2\|\|.*Add the host of node 1/s, 'replicate needs the primary among its hosts');

$cluster->query(1, 'ALTER TABLE t ADD c int; ALTER TABLE t DROP c;' x 10);
is($cluster->query(1, 'SELECT count(*) FROM paxoskv.schema_history'), 0, 'DDL leaves no history');
like(run('replicate', 'public'), qr/^0\|$term\n\|$/, 'a schema is replicated again');
$cluster->query(3, 'SELECT paxos_resync()');
$cluster->is_same_everywhere('after a snapshot');

# ---------------------------------------------------------------- names, passwords, and a node that cannot copy

my $odd = q{it's "a" \\ *.$x, {ü}};
my $quoted = '"' . ($odd =~ s/"/""/gr) . '"';
$cluster->expect(3, 'failed_snapshot', like => qr/has its own objects/);
$cluster->query($_, "SET paxoskv.new_objects = local; CREATE SCHEMA $quoted; CREATE TABLE $quoted.own AS SELECT $_ AS node") for 1, 3;
$cluster->query(1, "CREATE ROLE \"o'admin\" SUPERUSER LOGIN PASSWORD 'it''s \\ secret'");
$cluster->query($_, 'SELECT paxos_sync()') for 2, 3;
my $hba = $cluster->node(1)->data_dir . '/pg_hba.conf';
PaxosKV::Cluster::write_lines($hba, q{local all "o'admin" scram-sha-256}, PostgreSQL::Test::Utils::slurp_file($hba));
$cluster->node(1)->reload;
like(run_on(1, '-d', q{user='o\'admin' password='it\'s \\\\ secret'}, 'replicate', $odd),
	qr/^0\|\d+\n\|.*may not be redundant yet: node 2.*node 3/s, 'odd names and a password work; other nodes are not confirmed');
$cluster->comes_to_show(2, "SELECT count(*) FROM paxoskv.schemas", 2, 'a node copies that schema');
is($cluster->query(2, "TABLE $quoted.own"), 1, '... with its rows');
like(run('replicate', '--timeout', 3, $odd), qr/^0\|\d+\n\|[^\n]*not yet redundant on node 3\nDETAIL:  Replay has stopped[^\n]*\nHINT[^\n]*\n$/,
	'a node that has its own objects there is reported');
like(run_on(3, 'status', '-At'), qr/\|Replay has stopped.*\n\|$/, '... also by status');
is($cluster->query(3, "SET paxoskv.read_consistency = local; TABLE $quoted.own"), 3, '... and it keeps those objects');
$cluster->query(3, "SET paxoskv.read_consistency = local; DROP SCHEMA $quoted CASCADE");
$cluster->comes_to_show(3, 'SELECT replay_error IS NULL FROM paxos_status()', 't', 'once they are dropped, it recovers');
$cluster->is_same_everywhere('at the end');

done_testing();
