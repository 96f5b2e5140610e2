// The warnings that fail a run in physical mode, in addition to the alarms of tools/check-logs. A startup process that skips a record
// or a file only warns, and its node then differs without any other sign.

package main

import (
	"regexp"
	"slices"
	"strings"
)

// This is the end of log_line_prefix, which names the kind of process.
const startupPrefix = "] startup "

var expectedStartupWarnings = []*regexp.Regexp{
	// After a crash or a clone, replay can meet a DROP DATABASE whose directory is already gone. PostgreSQL warns twice.
	regexp.MustCompile(`could not open directory "(base|pg_tblspc/\d+/PG_\w+)/\d+": No such file or directory`),
	regexp.MustCompile(`some useless files may be left behind in old database directory`),
	// After a crash or a clone, pg_xact can be ahead of replay, and have the outcome of a transaction that is still prepared.
	regexp.MustCompile(`removing stale two-phase state (file|from memory) for transaction`),
	// Likewise, pg_twophase can be ahead of the checkpoint at which replay begins. Versions 17 and 18 then look for the file in
	// the wrong epoch, so paxoskv removes it.
	regexp.MustCompile(`removing future two-phase state file for transaction`),
	regexp.MustCompile(`could not remove file "pg_twophase/FFFFFFFF\w{8}": No such file or directory`),
}

func isUnexpectedWarning(line string) bool {
	return strings.Contains(line, startupPrefix+"WARNING:") &&
		!slices.ContainsFunc(expectedStartupWarnings, func(expected *regexp.Regexp) bool { return expected.MatchString(line) })
}
