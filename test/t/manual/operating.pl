# The queries in the manual's pages on monitoring, troubleshooting and failover run as typed.  The health checks return no rows on a
# healthy node, and report a node that is alone.  The imports of the installation guide work too.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

sub page { my ($name) = @_; return slurp_file("$ENV{TESTDIR}/docs/$name.md"); }

my ($monitoring) = page('operating/monitoring') =~ /^## Health checks\n(.*?)(?=^## |\z)/ms;
my ($restart) = page('operating/restarting') =~ /^## Rolling restart\n.*?^    (SELECT .*?);$/ms;
my @alerts = page('operating/troubleshooting') =~ /^\| `(SELECT .*?)` \|/mg;
my @others = ($monitoring . page('operating/troubleshooting')) =~ /^    ((?:SELECT|SET) .*?);/mg;
cmp_ok(scalar @alerts, '>=', 3, 'there are queries to alert on');
cmp_ok(scalar @others, '>=', 10, 'and others');

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->query($_, 'CREATE ROLE monitor LOGIN IN ROLE pg_monitor; GRANT EXECUTE ON FUNCTION paxos_sync TO monitor') for $cluster->ids;

sub rows
{
	my ($id, $query) = @_;
	my $answer = $cluster->try($id, "SET ROLE monitor; $query");
	ok($answer->{ok}, "node $id: $query") or diag $answer->{err};
	return $answer->{out};
}

for my $id ($cluster->ids)
{
	for my $query (@alerts, $restart)
	{
		rows($id, $query);
		$cluster->wait_for("node $id to have no rows of: $query", sub {
				my $answer = $cluster->try($id, "SET ROLE monitor; $query");
				return $answer->{ok} && $answer->{out} eq '';
			});
		pass('... has no rows');
	}
}
for my $query (@others)
{
	is($cluster->answer(1, "SET ROLE monitor; $query")->{state}, '00000', "pg_monitor may: $query");
}

# ---------------------------------------------------------------- data from elsewhere

$cluster->query(1, 'CREATE TABLE settings AS SELECT name, setting FROM pg_settings');
my ($recipe) = page('using/recipes') =~ /^## Importing from a table\n(.*?)(?=^#|\z)/ms;
my $from_table = join '', map { s/^    //r } grep { /^    / } split /^/, $recipe;
my ($put, $count) = $from_table =~ /\A(.*?;\n)(.*)\z/s;
is($cluster->answer(1, $put)->{state}, '00000', 'keys come from a table');
is($cluster->query(1, "SELECT paxos_sync() \\g /dev/null\n$count"), '0', '... and none is missing');

# ---------------------------------------------------------------- a node that is alone

my ($alone, @gone) = $cluster->ids;
$cluster->stop($_, 'immediate') for @gone;
$cluster->wait_for('it to know that it is alone', sub { $cluster->refuses($alone) });
my ($no_majority) = grep { /quorum/ } @alerts;
my ($lost) = grep { /WHERE NOT connected/ } @alerts;
# what they show may be a second old
$cluster->wait_for('the view to know it, too', sub {
		my $rows = $cluster->query($alone, $lost);
		return $cluster->query($alone, $no_majority) eq $alone && !grep { $rows !~ /^$_\|127\.0\.0\.1:\d+\|\S/m } @gone;
	});
is(rows($alone, $no_majority), $alone, 'alone: the query for the majority has a row');
like(rows($alone, $lost), qr/^$_\|127\.0\.0\.1:\d+\|\S/m, "... and that for nodes which can't be reached names node $_ and why") for @gone;
isnt($cluster->try($alone, "SET paxoskv.commit_timeout = '2s'; SELECT paxos_sync()")->{state}, '00000', '... and the probe fails');

# A role that only monitors can neither read nor write.
is($cluster->try($alone, "SET ROLE monitor; $_")->{state}, '42501', "pg_monitor may not: $_")
  for "SELECT paxos_put('a', 'b')", "SELECT paxos_get('a')", 'SELECT * FROM paxoskv.data', 'SELECT * FROM paxos_log()';

done_testing();
