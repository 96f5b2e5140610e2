# The predefined roles can do what docs/operating/security.md and privileges.md say, and see no more.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $security = slurp_file("$ENV{TESTDIR}/docs/operating/security.md");
my $privileges = slurp_file("$ENV{TESTDIR}/docs/operating/privileges.md");

sub as { my ($role, $statement, $id) = @_; return $cluster->answer($id // 1, "SET ROLE $role; $statement"); }

# ---------------------------------------------------------------- the table of functions

my %documented;
while ($privileges =~ /^\| (`paxos_.*?) \| (.*?) \|/mg)
{
	my ($names, $role) = ($1, $2);
	$documented{$_} = join ' ', sort $role =~ /`(\w+)`/g for $names =~ /`(\w+)`/g;
}
my %granted = map { split /\|/, $_, 2 } split /\n/, $cluster->query(1, <<'SQL');
SELECT proname, string_agg(DISTINCT grantee::regrole::text, ' ') FILTER (WHERE grantee <> proowner)
FROM pg_proc, aclexplode(proacl) WHERE proname LIKE 'paxos\_%' GROUP BY proname
SQL
# Only paxosctl calls these, so the user's manual omits them.  They must not be granted to any role.
$documented{"paxos_restore_$_"} = '' for qw(begin write finish);
is_deeply(\%documented, \%granted, 'docs/operating/privileges.md names every function with the role that the grants give it');

# ---------------------------------------------------------------- views

$cluster->query(1, <<'SQL');
SELECT paxos_batch(array_agg('flags/' || i), array_agg(i::text)) FROM generate_series(1, 3000) AS i;
SELECT paxos_batch(array_agg('hidden' || i), array_agg('hidden'::text), 'private') FROM generate_series(1, 100) AS i;
ANALYZE paxoskv.kv;
SQL
my $spy = <<'SQL';
SET enable_indexscan = off; SET enable_bitmapscan = off;
CREATE FUNCTION pg_temp.spy(text, text) RETURNS boolean COST 0.00001 LANGUAGE plpgsql IMMUTABLE AS $$BEGIN RAISE NOTICE 'saw %', $1; RETURN false; END$$;
CREATE OPERATOR pg_temp.=== (FUNCTION = pg_temp.spy, LEFTARG = text, RIGHTARG = text, RESTRICT = eqsel);
SQL
for my $column ('key', 'value')
{
	my $notices = as(paxoskv_reader => "$spy SELECT FROM paxoskv.data WHERE $column OPERATOR(pg_temp.===) 'x'")->{err};
	ok($notices =~ /saw / && $notices !~ /hidden/, "a reader's operator sees no $column of another partition, in rows or in statistics");
}
like(as(paxoskv_reader => q{EXPLAIN SELECT * FROM paxoskv.data WHERE key LIKE 'flags/123%'})->{out}, qr/Index Cond: .*key >=/,
	'a prefix search through the view uses the index');
like(as(paxoskv_reader => q{EXPLAIN SELECT * FROM generate_series(1, 2) AS i JOIN paxoskv.data ON key = 'flags/' || i})->{out}, qr/Index Cond: .*key = /,
	'... and so does a join');

# ---------------------------------------------------------------- giving up by name

# A grant needs to have seen all members once.
$cluster->query(1, q{SELECT paxos_delete_prefix('none')});
my $leader = $cluster->wait_for_leader;
my ($origin, $other) = grep { $_ != $leader } $cluster->ids;
$cluster->put($origin, 'key', 'first');
my $session = $cluster->status($origin, 'session');
sub give_up_next
{
	my ($id) = @_;
	$cluster->query($id, 'SELECT paxos_sync()');
	my $next = 1 + $cluster->query($id, "SELECT max(number) FROM paxos_log(max_rows => NULL) WHERE session = $session AND kind = 'put'");
	return as(paxoskv_writer => "SELECT outcome FROM paxos_outcome('s$session-$next', give_up => true)", $id)->{out};
}
is(give_up_next($origin), 'unknown', 'a writer cannot give up a command that does not exist yet');
is(give_up_next($other), 'unknown', '... nor through another node');
is($cluster->answer($origin, q{SELECT paxos_put('key', 'second')})->{state}, '00000', '... so that command succeeds');
$cluster->kill($origin);
$cluster->wait_until_formed;
$cluster->wait_for('the node to be missed', sub { $cluster->query($other, "SELECT connected FROM paxoskv.nodes WHERE node_id = $origin") eq 'f' });
is(give_up_next($other), 'not applied', 'a command of a node that is down can be given up');

# ---------------------------------------------------------------- the examples

for my $page ($security, slurp_file("$ENV{TESTDIR}/docs/operating/quotas.md"))
{
	my $examples = join '', $page =~ /^    ((?:SELECT|CREATE) .*\n)/mg;
	my $answer = $cluster->answer($other, $examples);
	ok($examples ne '' && $answer->{ok}, 'the examples of ' . ($page =~ /^# (.*)/)[0] . ' run') or diag $answer->{err};
}

done_testing();
