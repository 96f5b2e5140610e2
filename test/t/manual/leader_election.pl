# The leader of docs/using/recipes.md, in Python, Go and Node.js: whatever is killed at its worst moments, no two lead under one token, none works
# after the next one has, and all who follow see who leads.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Recipes qw(output kill_program);
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $recipes = PaxosKV::Recipes->new($cluster) or plan skip_all => 'a language or its driver is missing: test/drivers/make-retry';
$cluster->age_if_asked;
my $begun = $cluster->query(1, 'SELECT paxos_sync()');
my @candidates = map { $recipes->start(@$_) }
  [ 'python', 'elect', 1, 'ann' ], [ 'go', 'elect', 2, 'bob' ], [ 'node', 'elect', 3, 'cat' ];
my @followers = ($recipes->start('python', 'follow', 1, 'leader/'), $recipes->start('go', 'follow', 2, 'leader/'));

# The token under which one leads, or has led last.
sub token { my ($run) = @_; return (output($run) =~ /^\Q$run->{name}\E leads with token (\d+)$/mg)[-1] // 0; }

sub current { return (sort { token($b) <=> token($a) } @candidates)[0]; }

# Until one leads whose token is higher than that of the one before, and all see it.
my $last = 0;

sub next_leader
{
	my ($what) = @_;
	$cluster->wait_for("a leader: $what", sub { token(current()) > $last });
	$cluster->wait_for("all to see who leads: $what", sub {
			my $name = current()->{name};
			return 2 == grep { output($_) =~ /^\{"leader\/api": ?"$name"\}\n\z/m } @followers;
		});
	$last = token(current());
	$cluster->wait_for("its first work: $what", sub {
			my $state = $cluster->try(($cluster->up_ids)[0], q{SELECT paxos_get('flags/by')});
			return $state->{ok} && $state->{out} =~ /^(\d+) / && $1 >= $last;
		});
	pass("$what: " . current()->{name} . ' leads, as all see');
	return current();
}

my $paused = next_leader('at first');

# It may be between its look at the token and its write, and wakes when another one leads.
$paused->{handle}->signal('STOP');
$cluster->query(1, "SELECT paxos_end_lease($last)");
my $leads = next_leader('who leads stands still, and its lock is taken from it');
$paused->{handle}->signal('CONT');

my $through = { ann => 1, bob => 2, cat => 3 }->{ $leads->{name} };
$recipes->kill_node($through);
my $survivor = ($cluster->up_ids)[0];
my $revision = $cluster->query($survivor, 'SELECT paxos_sync()');
$cluster->comes_to_show($survivor, "SELECT value FROM paxos_get_row('flags/by') WHERE revision > $revision", "$last $leads->{name}",
	'kill -9 of its server: it goes on leading');
$cluster->start($through);
$cluster->wait_until_formed;

kill_program($leads);
kill_program(next_leader('kill -9 of who leads'));
next_leader('kill -9 of the next one');
is(scalar(grep { token($_) } @candidates), 3, 'the program of each language has led');
$recipes->kill_leader;

my @work = map { [ split / /, $_->[2] ] } $recipes->history($begun, 'flags/by');
my %leaders;
$leaders{ $_->[0] }{ $_->[1] } = 1 for @work;
cmp_ok(scalar(keys %leaders), '>=', 4, 'each leader has worked');
is(scalar(grep { keys %$_ > 1 } values %leaders), 0, '... no two under the same token');
is(scalar(grep { $work[$_][0] < $work[ $_ - 1 ][0] } 1 .. $#work), 0, '... and none after the next one has');
done_testing();
