// An image is what a node has on its disk after a checkpoint. The primary's catalogs tell what its files are.

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

type image struct {
	name      string
	files     map[string][]byte // by their paths in the data directory
	control   map[string]string // the output of pg_controldata
	commitLog commitLog
}

// readTree skips what is removed meanwhile. If that was needed, the comparison misses it.
func (i *image) readTree(directory, prefix string) error {
	return filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !entry.IsDir() {
			if content, err = os.ReadFile(path); err == nil {
				i.files[prefix+strings.TrimPrefix(path, directory)] = content
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// These fields of pg_control describe a server's own recovery, or count the changes of its unlogged indexes.
var localControlField = regexp.MustCompile(`^(Database cluster state|pg_control last modified|Min(imum)? recovery ending|Fake LSN counter)`)

func (n *node) readImage() (*image, error) {
	i, data := &image{name: n.String(), files: map[string][]byte{}, control: map[string]string{}}, n.outside(dataPath)
	output, err := n.command("pg_controldata", dataPath).Output()
	for line := range strings.Lines(string(output)) {
		if field, value, _ := strings.Cut(line, ":"); !localControlField.MatchString(field) {
			i.control[field] = strings.TrimSpace(value)
		}
	}
	problems := []error{err, i.readTree(data+"/base", "base"), i.readTree(data+"/global", "global")}
	problems = append(problems, i.readTree(data+"/"+twoPhaseDirectory, twoPhaseDirectory))
	links, err := os.ReadDir(data + "/pg_tblspc")
	problems = append(problems, err)
	for _, link := range links {
		prefix := "pg_tblspc/" + link.Name()
		location, err := os.Readlink(data + "/" + prefix)
		if problems = append(problems, err); err == nil {
			versions, _ := filepath.Glob(n.outside(location) + "/PG_*")
			for _, version := range versions {
				problems = append(problems, i.readTree(version, prefix+"/"+filepath.Base(version)))
			}
		}
	}
	i.commitLog, err = os.ReadFile(data + "/pg_xact/0000")
	return i, errors.Join(append(problems, err)...)
}

// relation is a row of relationsQuery.
type relation struct {
	Path, Name      string
	ResourceManager string
	IsUnlogged      bool
}

// No relation here has a second segment. An index that is not ready is left from an interrupted concurrent build, which writes
// pages before their WAL is flushed. Nothing reads it, so its files count as unreferenced, as do those of temporary relations.
const relationsQuery = `SELECT pg_relation_filepath(c.oid), current_database() || '.' || relname, coalesce(amname, 'sequence'), relpersistence = 'u'
	FROM pg_class AS c LEFT JOIN pg_am ON pg_am.oid = relam LEFT JOIN pg_index ON indexrelid = c.oid
	WHERE pg_relation_filepath(c.oid) IS NOT NULL AND relpersistence <> 't' AND indisready IS NOT false`

// An interrupted DROP DATABASE leaves an invalid database, whose buffers have been discarded.
const databasesQuery = "SELECT datname FROM pg_database WHERE datconnlimit <> -2"

// readCatalogs returns the relations of all databases by their paths.
func (n *node) readCatalogs(ctx context.Context) (map[string]relation, error) {
	var databases []string
	if err := n.ask(ctx, "SELECT ARRAY("+databasesQuery+")::text[]", &databases); err != nil {
		return nil, err
	}
	relations := map[string]relation{}
	for _, database := range databases {
		err := n.session(ctx, "postgres", database, func(conn *pgx.Conn) error {
			found, _ := conn.Query(ctx, relationsQuery)
			rows, err := pgx.CollectRows(found, pgx.RowToStructByPos[relation])
			for _, row := range rows {
				relations[row.Path] = row
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("could not list the relations of database %s: %w", database, err)
		}
	}
	return relations, nil
}

// takeImages makes all nodes write their buffers at the same checkpoint. The primary's image is the first.
func (c *cluster) takeImages() ([]*image, error) {
	var images []*image
	for _, n := range append([]*node{c.primary}, c.followers()...) {
		if err := n.administer(c.ctx, "postgres", "CHECKPOINT"); err != nil {
			return nil, err
		}
		if n == c.primary {
			c.awaitStreaming()
		}
	}
	for _, n := range append([]*node{c.primary}, c.followers()...) {
		taken, err := n.readImage()
		if err != nil {
			return nil, fmt.Errorf("could not read the files of %v: %w", n, err)
		}
		images = append(images, taken)
	}
	return images, nil
}
