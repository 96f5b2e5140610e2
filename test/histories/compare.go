// Compares the nodes' files, pages, visibility maps, prepared transactions, commit logs and control files while the clients pause.
// Equal rows would not prove equal copies, because a stale page or a wrong hint bit may show only after a later write or failover.

package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	maskFunction = "CREATE FUNCTION mask_page(text, integer, bytea) RETURNS bytea STRICT LANGUAGE C AS '/srv/page_mask.so'"
	// Autovacuum and the extension's workers go on writing, so a difference counts only if it is there at this many checkpoints in a row.
	comparisonRounds  = 10
	shownDifferences  = 20
	twoPhaseDirectory = "pg_twophase"
)

// comparison is one round.
type comparison struct {
	relations map[string]relation
	mask      func(r relation, block int, p page) (page, error)
	// The WAL between these positions was written while the images were taken.
	redo, end   lsn
	differences map[string]error // by their places
	pages       int              // of the standbys
	changing    int              // the pages that were not compared
	// A crash leaves the files of the relations and databases that were being created. PostgreSQL never removes or reads them.
	unreferenced int
	hasPrepared  bool
}

func (c *comparison) note(err error, place string, arguments ...any) {
	if err != nil {
		c.differences[fmt.Sprintf(place, arguments...)] = err
	}
}

// isChanging tells whether a page was written after the checkpoint. Its full image is in the WAL then, and replaces any difference.
func (c *comparison) isChanging(p page) bool { return p.lsn() > c.redo && p.lsn() <= c.end }

func (c *comparison) comparePage(r relation, block int, expected, found page) error {
	if bytes.Equal(expected, found) || (expected.isUnused() && found.isUnused()) {
		return nil
	}
	lsns := fmt.Sprintf("its LSN is %s, and the primary's %s", found.lsn(), expected.lsn())
	if expected.isUnused() || found.isUnused() {
		return fmt.Errorf("only one of the pages is in use; %s", lsns)
	}
	expected, err := c.mask(r, block, expected)
	found, otherErr := c.mask(r, block, found)
	if err != nil || otherErr != nil {
		return errors.Join(err, otherErr)
	}
	for at := range pageSize {
		if expected[at] != found[at] {
			end := min(at+16, pageSize)
			return fmt.Errorf("from byte %d on, the page has %x instead of %x; %s", at, found[at:end], expected[at:end], lsns)
		}
	}
	return nil
}

// compareRelation ignores the free space map, which is not logged. Of an unlogged relation, a standby has only the initialization fork.
func (c *comparison) compareRelation(r relation, primary, other *image) {
	file := r.Path
	if r.IsUnlogged {
		file += "_init"
	}
	expected := primary.files[file]
	found, exists := other.files[file]
	if !exists {
		c.note(errors.New("the file is missing"), "%s, %s (%s)", other.name, file, r.Name)
		return
	}
	primaryMap, otherMap := visibilityBits(primary.files[file+"_vm"]), visibilityBits(other.files[file+"_vm"])
	// A bit beyond the end of the table would be wrong as soon as the table grows.
	for block := range max(len(expected)/pageSize, len(found)/pageSize, 4*len(otherMap)) {
		p := pageAt(found, block)
		if c.isChanging(p) || c.isChanging(pageAt(expected, block)) {
			c.changing++
			continue
		}
		err := c.comparePage(r, block, pageAt(expected, block), p)
		if r.ResourceManager == "heap" {
			// The maps may differ, because a cleared bit can reach the disk before a crash loses its WAL. But a bit that either node
			// has must be true of both pages, since a primary clears the others' bits only if its own page is all-visible.
			bits := twoBits(primaryMap, block) | twoBits(otherMap, block)
			err = errors.Join(err, p.checkHints(primary.commitLog),
				cmp.Or(p.checkVisibility(bits, primary.commitLog), pageAt(expected, block).checkVisibility(bits, primary.commitLog)))
		}
		c.note(err, "%s, %s (%s), block %d", other.name, file, r.Name, block)
		if other != primary {
			c.pages++
		}
	}
}

var (
	forkSuffix = regexp.MustCompile(`_(fsm|vm|init)$`)
	// Each server builds its own relation cache file, and pg_control is compared by its fields.
	localFiles = []string{"pg_internal.init", "pg_control"}
	// A database has these besides its relations.
	plainFiles = []string{"PG_VERSION", "pg_filenode.map"}
)

// compareFileLists covers the files that are no relations, and counts those that no catalog row names.
func (c *comparison) compareFileLists(primary, other *image) {
	referenced := map[string]bool{}
	for _, r := range c.relations {
		referenced[r.Path] = true
		// This catalog is always in its database's own directory, and pg_database in the global one.
		if !strings.HasSuffix(r.Name, ".pg_class") && !strings.HasSuffix(r.Name, ".pg_database") {
			continue
		}
		for _, name := range plainFiles {
			file := path.Dir(r.Path) + "/" + name
			if referenced[file] = true; !bytes.Equal(primary.files[file], other.files[file]) {
				c.note(errors.New("the file differs or is missing"), "%s, %s", other.name, file)
			}
		}
	}
	for file := range other.files {
		if !referenced[forkSuffix.ReplaceAllString(file, "")] && !slices.Contains(localFiles, path.Base(file)) && path.Dir(file) != twoPhaseDirectory {
			c.unreferenced++
		}
	}
}

// comparePrepared uses the files, because pg_prepared_xacts is always empty on a standby. A checkpoint or restartpoint writes one for each
// prepared transaction, with the contents of its WAL record.
func (c *comparison) comparePrepared(primary, other *image) {
	for _, files := range []map[string][]byte{primary.files, other.files} {
		for file := range files {
			if path.Dir(file) != twoPhaseDirectory {
				continue
			}
			c.hasPrepared = true
			if !bytes.Equal(primary.files[file], other.files[file]) {
				c.note(errors.New("the prepared transaction differs, or only one node has it"), "%s, %s", other.name, file)
			}
		}
	}
}

// compare also takes the primary as the other node, for the checks within one image.
func (c *comparison) compare(primary, other *image) {
	for _, r := range c.relations {
		c.compareRelation(r, primary, other)
	}
	c.compareFileLists(primary, other)
	c.comparePrepared(primary, other)
	for field, expected := range primary.control {
		if found := other.control[field]; found != expected {
			c.note(fmt.Errorf("it is %q instead of %q", found, expected), "%s, pg_control, %s", other.name, field)
		}
	}
	// A transaction that a crash has ended may be aborted on one node and still in progress on another.
	for xid := range uint32(4 * max(len(primary.commitLog), len(other.commitLog))) {
		if found := other.commitLog.hasCommitted(xid); found != primary.commitLog.hasCommitted(xid) {
			c.note(fmt.Errorf("committed is %v, unlike on the primary", found), "%s, pg_xact, transaction %d", other.name, xid)
		}
	}
}

func describeDifferences(differences map[string]error) error {
	var lines []error
	for _, place := range slices.Sorted(maps.Keys(differences))[:min(len(differences), shownDifferences)] {
		lines = append(lines, fmt.Errorf("%s: %w", place, differences[place]))
	}
	return fmt.Errorf("%d differences:\n%w", len(differences), errors.Join(lines...))
}

// compareOnce also returns the primary's image.
func (c *cluster) compareOnce(conn *pgx.Conn) (*comparison, *image, error) {
	relations, err := c.primary.readCatalogs(c.ctx)
	if err != nil {
		return nil, nil, err
	}
	images, err := c.takeImages()
	if err != nil {
		return nil, nil, err
	}
	round := &comparison{relations: relations, differences: map[string]error{}}
	err = conn.QueryRow(c.ctx, "SELECT (redo_lsn - '0/0')::bigint, (pg_current_wal_insert_lsn() - '0/0')::bigint FROM pg_control_checkpoint()").
		Scan(&round.redo, &round.end)
	if err != nil {
		return nil, nil, err
	}
	round.mask = func(r relation, block int, p page) (page, error) {
		var masked []byte
		err := conn.QueryRow(c.ctx, "SELECT mask_page($1, $2, $3)", r.ResourceManager, block, []byte(p)).Scan(&masked)
		return masked, err
	}
	for _, other := range images {
		round.compare(images[0], other)
	}
	return round, images[0], nil
}

// compareFiles returns its last round. If the nodes are equal, it proves on their real files that it would have noticed damage.
func (c *cluster) compareFiles() (round *comparison, err error) {
	c.awaitStreaming()
	err = c.primary.session(c.ctx, "postgres", "postgres", func(conn *pgx.Conn) (err error) {
		var lasting map[string]error
		for number := range comparisonRounds {
			var primary *image
			if round, primary, err = c.compareOnce(conn); err != nil {
				return err
			}
			if number == 0 {
				lasting = round.differences
			}
			maps.DeleteFunc(lasting, func(place string, _ error) bool { return round.differences[place] == nil })
			if len(lasting) == 0 {
				return checkComparison(round, primary)
			}
			c.note("round %d of the comparison leaves %v", number+1, describeDifferences(lasting))
			c.sleep(time.Duration(number) * pollInterval)
		}
		return describeDifferences(lasting)
	})
	return round, err
}
