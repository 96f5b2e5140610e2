# The workers of an idle cluster do not wake up for nothing.  The WAL keeper polls at a fixed rate, and so serves as the measure.

use strict;
use warnings;

use List::Util qw(min);
use PaxosKV::Physical;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Physical->new;
my ($standby) = $cluster->standbys;
my ($postmaster) = slurp_file($cluster->node($standby)->data_dir . '/postmaster.pid') =~ /(\d+)/;

# These workers open no database, so pg_stat_activity does not list them.
my %pid = map { slurp_file("/proc/$_/cmdline") =~ /paxoskv (\w+)/ ? ($1 => $_) : () } split ' ', slurp_file("/proc/$postmaster/task/$postmaster/children");

sub wakeups { my ($worker) = @_; return (slurp_file("/proc/$pid{$worker}/status") =~ /^voluntary_ctxt_switches:\s*(\d+)/m)[0]; }

# Returns how often each worker wakes up for one turn of the WAL keeper.
sub sample
{
	my %before = map { $_ => wakeups($_) } keys %pid;
	$cluster->wait_for('the WAL keeper', sub { wakeups('WAL') >= $before{WAL} + 10 });
	my $turns = wakeups('WAL') - $before{WAL};
	return { map { $_ => (wakeups($_) - $before{$_}) / $turns } keys %pid };
}

# The lowest count leaves out the periodic logins and comparisons.
my @samples = map { sample() } 1 .. 5;
sub lowest { my ($worker) = @_; return min map { $_->{$worker} } @samples; }

cmp_ok(lowest('login'), '<', 1, 'the login prober sleeps until a test is due or another node reports');
cmp_ok(lowest('copy'), '<', 1, 'the copy checker wakes up only for the slots');

done_testing();
