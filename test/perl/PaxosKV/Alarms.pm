package PaxosKV::Alarms;

# The lines of a server log that fail a test unless it has announced them.  A server restarts after a crash, and a node repairs
# its copy, so the results of later statements do not show these faults.  PaxosKV::LogScan applies this list to the TAP tests, and
# tools/check-logs to the other suites.

use strict;
use warnings;

use List::Util qw(pairs);

# A logged statement may quote any message, so the patterns begin with the severity.  The first match decides.
my $logged = qr/(?:LOG|WARNING):  (?:\w{5}: )?/;
my $process = qr/(?:$logged)[^:]* \(PID \d+\)/;
my @kinds = pairs(
	assertion => qr/TRAP: |${logged}paxoskv consensus worker: assertion |^\S+: assertion ".*" failed/,
	kill => qr/$process was terminated by signal 9\b/,
	crash => qr/PANIC:  |$process (?:was terminated by|exited with exit code (?![01]\b))/,
	difference => qr/$logged(?!statement:|execute\ |duration:|.*\binitial\ data:)
		(?:.*\bdiffers?\ from\ |.*\bhas\ diverged\ |this\ node\ lacks\ data\ |paxoskv:\ the\ state\ hashes
		|paxoskv\ (?:is\ skipping|could\ not\ give\ type|has\ committed\ a\ transaction\ that\ is\ not)|paxoskv:\ acknowledged\ writes)/x,
	stall => qr/${logged}paxoskv (?:could not replay|apply has stopped)/,
	snapshot => qr/${logged}paxoskv (?:has loaded the rows|is requesting a snapshot)/,
	# A snapshot is simply tried again if its source is busy or behind, if a connection ends, or if an upgrade has yet to update the extension.
	failed_snapshot => qr/${logged}paxoskv could not load a snapshot(?!.*(?:being sent to another|other node cannot send|the request|connect|no address is known|needs ALTER EXTENSION))/);

# A snapshot is no repair if the log shows that a user has asked for it, by a resync, a restore, an adoption or a recovery.  Each such line
# announces one load, which may be interrupted and begin again.
my $request = qr/(?:^\t|$logged(?:statement:|execute) ).*\bSELECT \S*paxos_resync\(\)|${logged}paxoskv .* (?:is being restored|have to be copied) from |DETAIL:  Reason: a backup is being restored/;
my $attempt = qr/is requesting a snapshot|the loading of a snapshot was interrupted/;

sub is_kind { my ($name) = @_; return scalar grep { $_->key eq $name } @kinds; }

# Reads the complete lines that are left in a file, and returns { kind, text } for each alarm.  The text includes its DETAIL.
sub read_from
{
	my ($handle) = @_;
	my (@alarms, $last);
	my $is_requested = \${*$handle}{is_requested};
	local $.;
	seek $handle, 0, 1;    # This clears the end-of-file condition.
	while (my $line = <$handle>)
	{
		if ($line !~ /\n/) { seek $handle, -length $line, 1; last; }
		if ($last && $line =~ /^\t|(?:DETAIL|CONTEXT):  /) { $last->{text} .= $line; next; }
		$last = undef;
		if ($line =~ /paxos_resync| from |Reason: / && $line =~ $request) { $$is_requested = 1; next; }
		next if $$is_requested && $line =~ $attempt;
		if ($$is_requested && $line =~ /paxoskv has loaded the rows/) { $$is_requested = 0; next; }
		my ($kind) = grep { $line =~ $_->value } @kinds;
		push @alarms, $last = { kind => $kind->key, text => $line } if $kind;
	}
	return @alarms;
}

1;
