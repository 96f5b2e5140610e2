# The SQL functions of docs/using/recipes.md work as printed, for concurrent clients on all nodes and when a reply is lost.

use strict;
use warnings;

use List::Util qw(sum0);
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $recipes = slurp_file("$ENV{TESTDIR}/docs/using/recipes.md");
my $sql = join '', map { s/^    //r } grep { /^(?:    |$)/ } split /^/, $recipes;
my @definitions = $sql =~ /^(CREATE (?:TABLE .*?\);|FUNCTION .*?^(?:END )?\$\$;|FUNCTION [^\n]*\n[^\n]*\$\$;)\n)/msg;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my @ids = $cluster->ids;
$cluster->wait_until_formed;
$cluster->age_if_asked;
for my $id (@ids) { $cluster->query($id, $_) for @definitions; }
is($cluster->query(1, "SELECT count(*) FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND prolang <> 13 AND probin IS NULL AND proname NOT LIKE 'paxos\\_%'"),
	scalar(() = $recipes =~ /^    CREATE FUNCTION/mg), 'each function of the page is created');

sub text { return join ', ', map { "$_->{state} @{ $_->{rows} }" } @_; }

# Those of the answers that are no NULL and no false.
sub won { return grep { ($_->{value} // '') !~ /^f?$/ } @_; }

sub same { my ($query, $expected, $name, $id) = @_; return is($cluster->query($id // 1, $query), $expected, $name); }

# ---------------------------------------------------------------- a value that others change

my @answers = $cluster->at_once(map { "SELECT put_if('plan', 0, 'of $_')" } 1 .. 6);
is(scalar(won(@answers)), 1, 'of six who write one does') or diag text(@answers);
my ($first) = map { $_->{value} } won(@answers);
same("SELECT revision FROM paxos_get_row('plan')", $first, "... and knows the revision", $_) for @ids;
@answers = $cluster->at_once(map { "SELECT put_if('plan', $first, 'second of $_')" } 1 .. 6);
is(scalar(won(@answers)), 1, 'of six who have seen that one of them writes the next') or diag text(@answers);

# The answer is lost: node 1 has the command chosen and does not come to apply it.
my ($lost, $name);
for my $attempt (1 .. 10)
{
	my $slow = $cluster->worker_pid(1, 'apply');
	$name = "lost $attempt";
	CORE::kill('STOP', $slow);
	$lost = $cluster->try(1, "SET paxoskv.commit_timeout = '2s'; SELECT put_if('$name', 0, 'me', request_id => '$name')");
	CORE::kill('CONT', $slow);
	last if $lost->{state} eq '40003';
}
is($lost->{state}, '40003', 'the outcome of a put_if is unknown');
my $revision = $cluster->query(2, "SELECT put_if('$name', 0, 'me', request_id => '$name')");
like($revision, qr/^[1-9]\d*$/, '... the same call at another node gives the revision');
same("SELECT revision, revision = create_revision FROM paxos_get_row('$name')", "$revision|t", '... of its one effect');
same("SELECT put_if('$name', 0, 'another') IS NULL", 't', '... and nobody else has written');

# ---------------------------------------------------------------- a counter

@answers = $cluster->at_once(("SELECT count(paxos_increment('counter')) FROM generate_series(1, 20)") x 6);
is($cluster->get(3, 'counter'), 120, 'six clients count to twenty each, and every count counts') or diag text(@answers);
@answers = $cluster->at_once(("SELECT paxos_increment('counter', request_id => 'vote 1')") x 6);
is(join(' ', map { $_->{value} } @answers), join(' ', (121) x 6), 'one thing that six count at once is counted once');
same("SELECT paxos_increment('counter', request_id => 'vote 2'), paxos_increment('counter', request_id => 'vote 1'), paxos_get('counter')", '122|121|122', '... and later, too', 2);

# ---------------------------------------------------------------- a unique name

@answers = $cluster->at_once(map { "SELECT reserve_name('alice', '$_')" } 1 .. 6);
is(scalar(won(@answers)), 1, 'one of six gets the name') or diag text(@answers);
my $owner = $cluster->get(1, 'names/alice');
same("SELECT string_agg(key, ' ') FROM paxos_prefix('users/')", "users/$owner", '... and it alone has both keys', 2);
same("SELECT reserve_name('alice', '$owner'), reserve_name('alice', 'x')", 't|f', '... who asks again hears the same', 3);

# ---------------------------------------------------------------- a feature flag

my ($flags) = $recipes =~ /^## Feature flags\n(.*?)(?=^## |\z)/ms;
like($cluster->query(1, join "\n", $flags =~ /^    (SELECT .*)/mg), qr/^\d+\nt\z/, 'the example turns a flag on');
$cluster->query(2, "SELECT paxos_put('flags/dark', true)");
same("SELECT is_enabled('dark'), is_enabled('none')", 't|f', 'a flag is on, another one nobody has set', 2);
$cluster->query(3, "SELECT paxos_put('flags/dark', false)");
$cluster->wait_for('it to be off elsewhere', sub { $cluster->query(1, "SELECT is_enabled('dark')") eq 'f' });

# ---------------------------------------------------------------- sessions

sub statements_of
{
	my ($section) = $recipes =~ /^## $_[0]\n(.*?)(?=^## |\z)/ms;
	return $section =~ /^    (SELECT .*?);/msg;
}

my ($login, $request, $logout) = statements_of('Login sessions');
$cluster->query(1, $login =~ s/30 min/1 min/r);
same("$request; SELECT paxos_ttl('sessions/' || encode(sha256('the cookie'), 'hex')) > '20 min'", "alice\nt", 'a session is known to all, and each request prolongs it', 2);
same("$logout; $request", 't', '... until the logout', 3);

# ---------------------------------------------------------------- a rate limit

my ($limit) = map { s/1 min/1 hour/r } statements_of('Rate limits');
@answers = $cluster->at_once(("SELECT count(*) FILTER (WHERE is_admitted) FROM ($limit FROM generate_series(1, 20)) AS calls") x 6);
is(sum0(map { $_->{value} } @answers), 100, 'six clients are admitted a hundred times together');

# ---------------------------------------------------------------- docs/using/history.md

my @examples = slurp_file("$ENV{TESTDIR}/docs/using/history.md") =~ /^    (.*)/mg;
like($cluster->node(2)->safe_psql('postgres', join "\n", @examples), qr/\|put\|10\|.*\|put\|0\|.*^10\nconfig\/limit\|10$/ms, 'the examples of the history');
same("SELECT key, value FROM paxos_prefix('config/')", 'config/limit|10', '... undo the change');

$cluster->wait_until_equal;
done_testing();
