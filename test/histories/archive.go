// The WAL archive, which all nodes share. It keeps only the names of the files, because a long run would fill the memory.

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	segmentSize     = 1 << 20
	archiveSettings = `
archive_mode = on
archive_command = 'test ! -e /srv/archive/broken && : >/srv/archive/%f'
`
)

func (s *site) inArchive(name string) string { return filepath.Join(s.base, "view/archive", name) }

func (s *site) createArchive() error {
	return errors.Join(os.Mkdir(s.inArchive(""), 0o700), os.Chown(s.inArchive(""), s.uid, s.gid))
}

// neededFiles lists what a recovery would read from the cluster's first term through that position. A segment in which a
// timeline begins is read from the new timeline.
func neededFiles(history string, timeline int, end int64) (names []string) {
	var segment int64
	add := func(timeline int, end int64) {
		// Timeline 1 is that of initdb.
		if timeline == 1 {
			segment = end / segmentSize
			return
		}
		names = append(names, fmt.Sprintf("%08X.history", timeline))
		for ; segment < end/segmentSize; segment++ {
			names = append(names, fmt.Sprintf("%08X%08X%08X", timeline, segment*segmentSize>>32, segment%(1<<32/segmentSize)))
		}
	}
	for line := range strings.Lines(history) {
		var ancestor int
		var high, low int64
		if _, err := fmt.Sscanf(line, "%d %X/%X", &ancestor, &high, &low); err == nil {
			add(ancestor, high<<32|low)
		}
	}
	add(timeline, end)
	return names
}

// checkArchive requires every segment that the primary has completed. It needs a whole cluster.
func (c *cluster) checkArchive() (detail string, err error) {
	var history string
	c.writeSegments(1)
	primary, state, err := c.findPrimary(c.nodes)
	if err != nil {
		return "", err
	}
	if err := primary.ask(c.ctx, fmt.Sprintf("SELECT pg_read_file('pg_wal/%08X.history')", state.term), &history); err != nil {
		return "", err
	}
	missing := neededFiles(history, state.term, state.position)
	detail = fmt.Sprintf("%d files", len(missing))
	if !c.watch(failoverPatience, func() bool {
		missing = slices.DeleteFunc(missing, func(name string) bool {
			_, err := os.Stat(primary.inArchive(name))
			return err == nil
		})
		return len(missing) == 0
	}) {
		return detail, fmt.Errorf("it lacks %d, among them %v", len(missing), missing[:min(len(missing), 10)])
	}
	return detail, nil
}

// writeSegments completes that many segments on whichever node is the primary.
func (c *cluster) writeSegments(count int) {
	for range count {
		c.onPrimary("SELECT pg_logical_emit_message(true, 'filler', ''), pg_switch_wal()")
	}
}
