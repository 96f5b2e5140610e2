package PaxosKV::LogScan;

# Fails a TAP test at its end if the log of any of its servers has an alarm (see PaxosKV::Alarms) that the test has not announced.
# tools/check loads this module into every test.  Tests announce alarms with the methods of PaxosKV::Cluster.

use strict;
use warnings;

use List::Util qw(first);
use PaxosKV::Alarms;
use PostgreSQL::Test::Cluster;
use Test::More;

my $test_pid = $$;
my $n_returned = 0;
my (%handles, %announced, @unannounced);

# Reads what a server has logged since the last call, including the files that rotate_logfile() has left behind and those of a
# start by paxosctl.
sub scan
{
	my ($node) = @_;
	return if $$ != $test_pid;    # A forked process would move the test's file positions.
	my @files = map { $node->{_logfile_base} . ($_ ? "_$_" : '') . '.log' } 0 .. $node->{_logfile_generation};
	for my $file (grep { -f } @files, glob $node->data_dir . '/paxoskv_*.log')
	{
		$handles{$file} or open $handles{$file}, '<', $file or die "$file: $!";
		for my $alarm (PaxosKV::Alarms::read_from($handles{$file}))
		{
			my $match = first { $_->{times} && $_->{kind} eq $alarm->{kind} && $alarm->{text} =~ $_->{like} } @{ $announced{ $node->name } };
			if ($match) { $match->{times}--; }
			else { push @unannounced, "unannounced $alarm->{kind} on @{[ $node->name ]}: $alarm->{text}"; }
		}
	}
	return;
}

# announce(NODE, KIND, like => PATTERN, times => N) allows such alarms from now on, but does not excuse earlier ones.
sub announce
{
	my ($node, $kind, %options) = @_;
	die "there is no alarm \"$kind\"" if !PaxosKV::Alarms::is_kind($kind);
	die "the announcement of this $kind needs a pattern" if $kind =~ /^(?:crash|assertion)$/ && !$options{like};
	scan($node);
	push @{ $announced{ $node->name } }, { kind => $kind, like => qr/^/, times => 'inf', %options };
	return;
}

sub withdraw
{
	my ($node) = @_;
	scan($node);
	delete $announced{ $node->name };
	return;
}

sub scan_all { scan($_) for @PostgreSQL::Test::Cluster::all_nodes; return; }

sub new_alarms
{
	scan_all();
	my @new = @unannounced[ $n_returned .. $#unannounced ];
	$n_returned = @unannounced;
	return join '', @new;
}

# PostgreSQL's own tests often truncate a log, which must not hide what it had.
no warnings 'once';
*CORE::GLOBAL::truncate = sub {
	my ($file, $length) = @_;
	scan_all();
	seek $handles{$file}, $length, 0 if $handles{$file};
	return CORE::truncate($file, $length);
};

# This runs before the END block of PostgreSQL::Test::Cluster, which keeps the exit status, and after done_testing().
END
{
	scan_all();
	if ($$ == $test_pid && @unannounced)
	{
		diag(splice @unannounced, 0, 30);
		$? ||= 1;
	}
}

1;
