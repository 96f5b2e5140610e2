# The examples on replicated tables run as typed, in the order of the pages.  Statements that the manual lists as rejected fail with
# the documented SQLSTATE.

use strict;
use warnings;

use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
$cluster->wait_until_formed;

sub page { my ($name) = @_; return slurp_file("$ENV{TESTDIR}/docs/$name.md"); }

sub section
{
	my ($name, $title) = @_;
	return page($name) =~ /^## \Q$title\E\n(.*?)(?=^## |\z)/ms ? $1 : die "docs/$name.md has no section \"$title\"\n";
}

sub first_line { my ($text) = @_; my ($line) = $text =~ /^(.{1,70})/; return $line; }

# ---------------------------------------------------------------- examples

my $pages = page('frozen/multi-writer') . page('frozen/migrations');
my $examples = 0;
while ($pages =~ /^((?:    .*\n|\n(?=    ))+)/mg)
{
	my $example = $1 =~ s/^    //mgr;
	my $answer = $cluster->answer(1, $example);
	is($answer->{state}, '00000', first_line($example =~ s/\A\n+//r)) or diag $answer->{err};
	$examples++;
}
cmp_ok($examples, '>', 10, 'the pages have examples');
$cluster->wait_until_equal;
is($cluster->query(3, 'SELECT item, amount, state FROM replicated.orders ORDER BY item'), "fig|6|open\npear|0|open\nplum|1|open", 'what they leave behind');
is($cluster->query(1, 'SELECT count(*), count(DISTINCT id) FROM public.customers'), '25000|25000', 'a table that was moved in and out again');
is($cluster->query(1, q{INSERT INTO public.customers (name) VALUES ('new') RETURNING id}), 25001, '... gives the next number');

# ---------------------------------------------------------------- what is refused

$cluster->query(1, $_) for 'CREATE TABLE notes (a int)', q{CREATE FUNCTION change_orders() RETURNS void LANGUAGE sql AS 'UPDATE replicated.orders SET amount = 0'};
my $rows = $cluster->query(1, 'SELECT * FROM replicated.orders ORDER BY id');
my %refused = (statement => 0, definition => 0);
my $restrictions = section('frozen/multi-writer', 'Restrictions') . section('frozen/migrations', 'Unsupported DDL');
while ($restrictions =~ /^\| `([A-Z].*?)` \| (?:(\w{5}) \| )?/mg)
{
	my ($statement, $state) = ($1, $2);
	$refused{ $state ? 'statement' : 'definition' }++;
	$statement = 'SELECT paxos_define(' . PaxosKV::Cluster::quote($statement) . ')' if !$state;
	my $answer = $cluster->answer(1, $statement);
	is($answer->{state}, $state // '0A000', $statement) or diag $answer->{err};
}
cmp_ok($_, '>', 7, 'the pages list what is rejected') for values %refused;
$cluster->wait_until_equal;
is($cluster->query($_, 'SELECT * FROM replicated.orders ORDER BY id'), $rows, "none of it did anything: node $_") for $cluster->ids;

# ---------------------------------------------------------------- privileges and backup

is($cluster->query(1, q{SET ROLE app; UPDATE replicated.orders SET amount = 2 WHERE item = 'pear' RETURNING item}), 'pear', 'the grants were granted');
$cluster->query(1, q{SELECT paxos_define('CREATE TABLE bills (id bigserial PRIMARY KEY, "order" bigint REFERENCES orders)')});
$cluster->query(1, q{SET ROLE app; INSERT INTO replicated.bills ("order") SELECT id FROM replicated.orders});

my $all_rows = 'SELECT o.*, b.id FROM replicated.orders AS o JOIN replicated.bills AS b ON "order" = o.id ORDER BY 1';
my $directory = PostgreSQL::Test::Utils::tempdir;
my $other = PaxosKV::Cluster->new(nodes => 1);
my @commands = section('frozen/operating', 'Exporting multi-writer tables') =~ /^    (psql .*)$/mg;
is(scalar @commands, 2, 'one command for a backup, and one to restore it');
for my $command (@commands)
{
	my $node = ($command eq $commands[-1] ? $other : $cluster)->node(1);
	local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($node->host, $node->port, 'postgres');
	ok(run_log([ 'bash', '-ec', "cd '$directory' && $command" ]), $command);
}
is($other->query(1, $all_rows), $cluster->query(1, $all_rows), 'another cluster has the same rows then');

done_testing();
