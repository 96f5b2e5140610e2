package PaxosKV::Soak;

# Causes random events under a PaxosKV::Workload, and checks that the use of resources does not grow meanwhile.
#
#   my $soak = PaxosKV::Soak->new($cluster, $workload);
#   $soak->run($seconds, events => { kill => sub { $soak->while_away(2, 'kill', 'start') } }, measure => sub { $soak->measure_workers(1) });

use strict;
use warnings;

use Exporter 'import';
use List::Util qw(sum0);
use PaxosKV::Session;
use PaxosKV::Setup;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(private_kb succeed);

# In a shorter run, the caches are still filling up.
my $seconds_to_show_growth = 1200;
my $baseline = 'ms of a commit on a plain server';

sub succeed { my ($result) = @_; return $result =~ /^0 / || die "paxosctl has failed: $result"; }
sub median { my (@values) = @_; return (sort { $a <=> $b } @values)[ @values / 2 ]; }
sub private_kb { my (@pids) = @_; return sum0(map { eval { slurp_file("/proc/$_/status") =~ /^RssAnon:\s*(\d+)/m } } @pids); }

sub new
{
	my ($class, $cluster, $workload) = @_;
	my $seed = $ENV{PAXOSKV_TEST_SEED} // $ENV{PAXOSKV_DEFAULT_SEED} // int time;
	diag "seed $seed";
	srand $seed;

	# A plain server on the same disk shows whether a change in latency comes from the machine.
	my $plain = PaxosKV::Session->new(PaxosKV::Setup->new->plain_server(1), 'postgres');
	$plain->run($cluster->patience, 'CREATE TABLE counter AS SELECT 0 AS n')->{ok} or die 'could not set up the plain server';
	return bless { cluster => $cluster, workload => $workload, plain => $plain }, $class;
}

# Until the log has reached its retention, its size, its cache and its open segments grow, which would hide a leak in a run of that length.
sub fill_log
{
	my ($self, $seconds) = @_;
	return if $seconds < $seconds_to_show_growth;
	my $cluster = $self->{cluster};
	my $writer = $cluster->isa('PaxosKV::Physical') ? $cluster->primary : 1;
	my $filler = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 30000))";
	$cluster->try($writer, "SELECT count(paxos_cas('filler', 'absent', $filler)) FROM generate_series(1, 50)")
	  while grep { $cluster->query($_, 'SELECT log_bytes FROM paxoskv.stat_log') < 1024**3 } $cluster->ids;
	return;
}

# ---------------------------------------------------------------- events

sub wait_until_healthy
{
	my ($self) = @_;
	my $cluster = $self->{cluster};
	return $cluster->wait_for('a healthy cluster', sub { $cluster->try(1, 'TABLE paxoskv.stat_health')->{out} eq 'healthy' });
}

sub while_away
{
	my ($self, $id, $leave, $return) = @_;
	$self->{cluster}->$leave($id);
	sleep 1 + rand 5;
	return $self->{cluster}->$return($id);
}

sub switch_over
{
	my ($self) = @_;
	my $cluster = $self->{cluster};
	return $cluster->wait_for('a switchover', sub { $cluster->ctl(1, 'transfer-primary', $cluster->primary % 3 + 1) =~ /^0 / });
}

sub replace_node_3
{
	my ($self) = @_;
	my $cluster = $self->{cluster};
	$cluster->discard(3);
	$cluster->wait_for('node 3 to be missed', sub { $cluster->try(1, 'SELECT connected FROM paxoskv.nodes WHERE node_id = 3')->{out} eq 'f' });
	$cluster->isa('PaxosKV::Physical') ? $cluster->primary : $cluster->wait_until_formed;
	$cluster->plain_server(3);
	return succeed($cluster->set_up(3, 'join', '--yes', '--force'));
}

# ---------------------------------------------------------------- measures

# Returns pairs of a measure and its value.  In physical mode, some workers are not in pg_stat_activity, and cannot log their memory contexts.
sub measure_workers
{
	my ($self, $id) = @_;
	my $cluster = $self->{cluster};
	my $workers = 'paxoskv (consensus|apply|lease|steward|WAL)|startup';
	my @pids = $cluster->pids_like($id, qr/: (?:$workers)/);
	my @listed = split /\n/, $cluster->query($id, "SELECT pid FROM pg_stat_activity WHERE backend_type ~ '^($workers)'");
	return (
		"private kB of node ${id}'s workers" => private_kb(@pids),
		"kB in the memory contexts of node ${id}'s workers" => int(sum0(map { ($cluster->memory_in_use($id, $_))[1] // 0 } @listed) / 1024),
		"file descriptors of node ${id}'s workers" => sum0(map { scalar(() = glob "/proc/$_/fd/*") } @pids));
}

# Returns pairs of a time and a latency.  This takes five seconds, at the pace of the workload's clients.
sub time_plain_commits
{
	my ($self) = @_;
	my @samples;
	for (my $end = time + 5; time < $end; sleep 0.05)
	{
		my $begun = time;
		$self->{plain}->run($self->{cluster}->patience, 'UPDATE counter SET n = n + 1')->{ok} or die 'the plain server has failed';
		push @samples, [ $begun, sprintf '%.2f', 1000 * (time - $begun) ];
	}
	return @samples;
}

# Takes pairs of a time and a value, and prints and returns the medians of the four quarters of the run.
sub report
{
	my ($self, $measure, @samples) = @_;
	my @quarters;
	push @{ $quarters[ 4 * ($_->[0] - $self->{begun}) / $self->{seconds} ] }, $_->[1] for grep { $_->[0] >= $self->{begun} } @samples;
	my @medians = map { median(@{ $_ // [0] }) } @quarters[ 0 .. 3 ];
	diag "$measure: @medians";
	return @medians;
}

# ---------------------------------------------------------------- a run

# run(SECONDS, events => { NAME => CODE }, midway => CODE, measure => CODE, steps => { MEASURE => SIZE }).  "measure" is called after each
# event, and returns pairs of a measure and its value.  A measure may grow by a tenth, or by the size of the steps in which it rises and falls.
sub run
{
	my ($self, $seconds, %options) = @_;
	my ($events, $midway) = @options{qw(events midway)};
	my (%counts, %samples, @plain);
	@$self{qw(begun seconds)} = (time, $seconds);
	while (time < $self->{begun} + $seconds)
	{
		my $event = $midway && !$counts{midway} && time > $self->{begun} + $seconds / 2 ? 'midway' : (sort keys %$events)[ rand keys %$events ];
		note $event;
		($events->{$event} // $midway)->();
		$counts{$event}++;
		$self->wait_until_healthy;
		push @plain, $self->time_plain_commits;
		my %values = $options{measure}->();
		note join ', ', map { "$_: $values{$_}" } sort keys %values;
		push @{ $samples{$_} }, [ time, $values{$_} ] for keys %values;
	}
	diag join ', ', map { "$_: $counts{$_}" } sort keys %counts;

	$self->report($baseline, @plain);
	for my $kind ($self->{workload}->kinds)
	{
		my @medians = $self->report("ms of a $kind operation", map { [ @$_[ 1, 2 ] ] } $self->{workload}->operations($kind));
		is(scalar(grep { $_ > 0 } @medians), 4, "some $kind operations succeeded in each quarter");
	}

	# The first quarter fills the caches, and autovacuum needs some minutes to reach a steady state.
	for my $measure (sort keys %samples)
	{
		my @medians = $self->report($measure, @{ $samples{$measure} });
		next if $seconds < $seconds_to_show_growth;
		cmp_ok($medians[3], '<=', $medians[1] + ($options{steps}{$measure} // 0.1 * $medians[1]), "$measure: no growth");
	}
	return;
}

1;
