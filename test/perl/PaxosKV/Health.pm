package PaxosKV::Health;

# Assertions on paxos_health().

use strict;
use warnings;

use Exporter 'import';
use Test::More;

our @EXPORT = qw(health_of comes_to_report comes_to_be_healthy);

# Returns the rows as a monitoring role sees them, and dies if they are malformed.
sub health_of
{
	my ($cluster, $id) = @_;
	my $rows = $cluster->query($id, 'SET ROLE pg_monitor; SELECT * FROM paxos_health()', database => 'postgres');
	# Whether there is this advice depends on the installed package.
	$rows =~ s/^healthy\|\d+\|release\|.+\|.+\z/healthy||||/;
	my ($verdict) = $rows =~ /^(degraded|unavailable)/;
	die "malformed rows: $rows" if $verdict ? grep { !/^$verdict\|\d*\|\w+\|.+\|.+$/ } split /\n/, $rows : $rows ne 'healthy||||';
	return $rows;
}

# Waits for a row that begins with the pattern, in which spaces separate the columns.
sub comes_to_report
{
	my ($cluster, $id, $pattern, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $rows;
	my $found = eval { $cluster->wait_for($name, sub { ($rows = health_of($cluster, $id) =~ s/\|+/ /gr) =~ /^$pattern/m }) };
	return ok($found, $name) || diag($rows // '', "\n", $@);
}

sub comes_to_be_healthy { my ($cluster, $id, $name) = @_; return comes_to_report($cluster, $id, 'healthy', $name // '... until that is fixed'); }

1;
