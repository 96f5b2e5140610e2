# The table of consistency levels in docs/using/standby-reads.md is true: where a query runs, and what it returns if a standby lags.

use strict;
use warnings;

use PaxosKV::Moving qw(ask);
use PaxosKV::Serving;
use PostgreSQL::Test::Utils;
use Test::More;

my ($section) = slurp_file("$ENV{TESTDIR}/docs/using/standby-reads.md") =~ /^## Consistency levels\n(.*?)(?=^## |\z)/ms;
my @levels = map { [ split / \| /, s/`//gr ] } $section =~ /^\| (`.*) \|$/mg;
is(join(' ', map { $_->[0] } @levels), 'local leader linearizable', 'the table has the three levels');

my $cluster = PaxosKV::Serving->moving(database => 'shop');
my $primary = $cluster->change('INSERT INTO t VALUES (1)');
my ($paused, $current) = $cluster->standbys;
my $count = 'SELECT count(*) FROM t';
my %results = ('returns stale rows' => qr/^1$/, 'returns current rows' => qr/^2$/, 'fails with 57P03' => qr/^ended 57P03/);

sub session
{
	my ($id, $options) = @_;
	return $cluster->wire($id, options => $options eq 'none' ? '' : $options);
}

# A fresh reader could not log in after the pause.
my %on_paused = map { $_->[0] => session($paused, $_->[1]) } @levels;
for my $level (@levels)
{
	my ($name, undef, $place) = @$level;
	my $id = $place =~ /^the primary/ ? $primary : $place eq 'the node that you connect to' ? $paused : die "unknown node: $place";
	is(ask($on_paused{$name}, "SET paxoskv.commit_timeout = '2s'; SHOW paxoskv.node_id"), $id, "$name: a query runs on $place");
}

my $resume = $cluster->hold_replay($paused);
$cluster->query($primary, 'INSERT INTO t VALUES (2)');

# The levels that promise acknowledged commits get no time to catch up.
for my $level (grep { $_->[3] =~ /acknowledged/ } @levels)
{
	my ($name, $options, undef, $sees) = @$level;
	is(ask(session($current, $options), $count), 2, "$name: a query through the other standby sees $sees");
}
for my $level (@levels)
{
	my ($name, $result) = @$level[ 0, 4 ];
	like(ask($on_paused{$name}, $count), $results{$result} // die("unknown result: $result"), "$name: if replay is paused, a query $result");
}
is(ask($on_paused{local}, "SET paxoskv.read_consistency = linearizable; $count"), 1, 'paxoskv.read_consistency does not apply to tables');
is($cluster->query($paused, $count), 1, 'a superuser reads at level local');

$resume->();
is(ask(session($paused, $_->[1]), $count), 2, "$_->[0]: a query sees the commit once it has been replayed") for @levels;

done_testing();
