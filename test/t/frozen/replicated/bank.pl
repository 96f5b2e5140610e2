# Replicated tables (W): money moved between accounts by clients of all nodes, in every way that SQL has, while nodes are killed,
# paused and started again.  None is lost or made, and each transfer is there that was acknowledged, and none that was refused.
#
# PAXOSKV_TEST_SECONDS has it go on for so long: make check-large.

use strict;
use warnings;

use PaxosKV::Bank;
use PaxosKV::Cluster;
use Test::More;
use Time::HiRes qw(time);

my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
srand $seed;
note "PAXOSKV_TEST_SEED=$seed";

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $bank = PaxosKV::Bank->new($cluster);
my $until = time + ($ENV{PAXOSKV_TEST_SECONDS} // 0);

sub others { my ($id) = @_; return grep { $_ != $id } $cluster->ids; }

# ---------------------------------------------------------------- what breaks, one after the other

my @faults = (
	[ 'the leader is killed' => sub {
			my $leader = $cluster->wait_for_leader;
			$cluster->kill($leader);
			$bank->run_until_done(others($leader));
			$cluster->start($leader);
		} ],
	[ 'a node is paused' => sub {
			my ($id) = others($cluster->wait_for_leader);
			$cluster->pause($id);
			$bank->run_until_done(others($id));
			$cluster->resume($id);
		} ],
	[ 'the leader is paused' => sub {
			my $leader = $cluster->wait_for_leader;
			$cluster->pause($leader);
			$bank->run_until_done(others($leader));
			$cluster->resume($leader);
		} ],
	[ 'all nodes are killed' => sub {
			$cluster->kill($_) for $cluster->ids;
			$cluster->start($_) for $cluster->ids;
		} ],
	[ 'apply workers end' => sub {
			kill 'TERM', $cluster->worker_pid($_, 'apply') for $cluster->ids;
		} ],
);

do
{
	for my $fault (@faults)
	{
		my ($what, $break) = @$fault;
		$bank->run_until_done($cluster->ids);
		$break->();
		$bank->run_until_done($cluster->ids);
		pass("$what, and transfers go on through all nodes");
	}
} while (time < $until);

# On a slow machine the ways that others defeat most easily may not have had their turn yet.
$bank->run($cluster->patience, sub { return !grep { !/\b00000 / } $bank->summary; });
ok($bank->finish, 'every transfer ends');
note $_ for $bank->summary;
is_deeply([ $bank->mistakes($_) ], [], "money and transfers as node $_ has them") for $cluster->ids;
$cluster->wait_until_equal;
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'all nodes have the same rows');

# ---------------------------------------------------------------- races for a name, for a parent

$cluster->query(1, "SELECT paxos_define('$_')")
  for 'CREATE TABLE names (name text PRIMARY KEY, owner int UNIQUE)',
  'CREATE TABLE parents (id int PRIMARY KEY)', 'CREATE TABLE children (id int PRIMARY KEY, parent int NOT NULL REFERENCES parents)';

# Each statement in a block of its own, and their COMMITs at once: how many of them took effect.
sub race
{
	my (@statements) = @_;
	my @ids = $cluster->ids;
	my @clients = map { $cluster->patient_client($ids[ $_ % @ids ]) } 0 .. $#statements;
	for my $i (0 .. $#statements)
	{
		$cluster->ask($clients[$i], $_) for 'BEGIN', $statements[$i];
	}
	$_->send('COMMIT') for @clients;
	return map { $_->{state} } $cluster->answers_of(@clients);
}

# Owners that were told that the name is theirs, and those that were told nothing.
my (%told, %unknown);
for my $i (1 .. 5)
{
	my @owners = map { $i * 10 + $_ } 1 .. 9;
	my @states = race(map { "INSERT INTO replicated.names VALUES ('name $i', $_)" } @owners[ 0 .. 2 ]);
	push @states, map { $_->{state} }
	  $cluster->at_once(map { "INSERT INTO replicated.names VALUES ('other $i', $_)" } @owners[ 3 .. 8 ]);
	$told{ $owners[$_] } = 1 for grep { $states[$_] eq '00000' } 0 .. 8;
	$unknown{ $owners[$_] } = 1 for grep { $states[$_] =~ /^(40003|lost)$/ } 0 .. 8;
}
my @owners = split /\n/, $cluster->query(1, 'SELECT paxos_sync(); SELECT owner FROM replicated.names') =~ s/.*?\n//r;
is_deeply([ grep { !$told{$_} && !$unknown{$_} } @owners ], [], 'a name is given to who heard so');
delete @told{@owners};
is_deeply([ keys %told ], [], '... and to nobody else');

$cluster->query(1, 'INSERT INTO replicated.parents SELECT generate_series(1, 10)');
$cluster->wait_until_equal;
my $wrong = 0;
for my $i (1 .. 10)
{
	my @states = race("DELETE FROM replicated.parents WHERE id = $i", map { "INSERT INTO replicated.children VALUES ($i * 10 + $_, $i)" } 1 .. 2);
	$wrong++ if $states[0] eq '00000' && grep { $_ eq '00000' } @states[ 1, 2 ];
}
is($wrong, 0, 'a parent is deleted, or gets children');
$cluster->wait_until_equal;
is($cluster->query(2, 'SELECT count(*) FROM replicated.children WHERE parent NOT IN (SELECT id FROM replicated.parents)'), 0, '... and there are no orphans');
is($cluster->query(1, 'SELECT bool_and(agrees) FROM paxos_verify()'), 't', 'all nodes have the same rows');

done_testing();
