# The workers of docs/using/recipes.md, in Python and Go: whatever is killed while they are at a job, each job has one result.

use strict;
use warnings;

use PaxosKV::Cluster;
use PaxosKV::Recipes qw(output kill_program);
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my $recipes = PaxosKV::Recipes->new($cluster) or plan skip_all => 'a language or its driver is missing: test/drivers/make-retry';
$cluster->age_if_asked;
my $begun = $cluster->query(1, 'SELECT paxos_sync()');
my ($eve, $fay, $gus, $hal) = map { $recipes->start(@$_) }
  [ 'python', 'worker', 1, 'eve' ], [ 'go', 'worker', 2, 'fay' ], [ 'python', 'worker', 3, 'gus' ], [ 'go', 'worker', 1, 'hal' ];

my $jobs = 0;

sub add_jobs
{
	my ($n) = @_;
	my ($first, $last) = ($jobs + 1, $jobs + $n);
	$cluster->query(1, "SELECT paxos_put('jobs/' || i, 'job ' || i) FROM generate_series($first, $last) AS i");
	$jobs = $last;
	return;
}

sub jobs_left { return $cluster->query(1, q{SELECT count(*) FROM paxos_prefix('jobs/')}); }

# The job that it is at, once it is at one; there are jobs until then.
sub job_of
{
	my ($run) = @_;
	return $cluster->wait_for("$run->{name} to have a job", sub {
			my ($job) = output($run) =~ /^$run->{name} has (jobs\/\d+)\n\z/m;
			add_jobs(10) if !defined $job && jobs_left() < 5;
			return $job;
		});
}

job_of($eve);
kill_program($eve);

# It may have done its job just before it is stopped; then it goes on to another one.
my $job;
$cluster->wait_for('a worker to stand still at a job', sub {
		$job = job_of($gus);
		$gus->{handle}->signal('STOP');
		$cluster->query(1, 'SELECT paxos_sync()');
		my $ended = $cluster->query(1, "SELECT paxos_end_lease(token) FROM paxoskv.locks WHERE name = '$job' AND held");
		return 1 if $ended eq 't' && $cluster->get(1, $job) ne '';
		$gus->{handle}->signal('CONT');
		return 0;
	});
$cluster->wait_for('another one to do it', sub { $cluster->get(1, $job) eq '' });
$gus->{handle}->signal('CONT');
$cluster->wait_for('it to be told', sub { output($gus) =~ /^gus was too late for \Q$job\E$/m });
pass('who stands still at a job is too late for it when another one has done it');

job_of($fay);
$recipes->kill_node(2);
add_jobs(20);
$cluster->start(2);
job_of($hal);
$recipes->kill_leader;
$cluster->wait_for('all jobs to be done', sub { jobs_left() == 0 });
is($cluster->query(1, q{SELECT count(*) FROM paxos_prefix('results/')}), $jobs,
	'a worker, the server of another one and the leader are killed: no job is lost');
is(scalar($recipes->history($begun, 'results/')), $jobs, '... and none has two results');
done_testing();
