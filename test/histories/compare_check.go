// The test of the comparison of files. It damages copies of a real image in memory.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// damages change the first page of a table whose first tuple is committed, or other parts of an image.
var damages = []struct {
	what, reported string
	apply          func(i *image, file string, p page)
}{
	{"a flipped byte", "the page has", func(_ *image, _ string, p page) { p.tuples()[0][40] ^= 1 }},
	{"a missing file", "the file is missing", func(i *image, file string, _ page) { delete(i.files, file) }},
	{"an extra row", "the page has", func(_ *image, _ string, p page) {
		copy(p[p.lower():], p[pageHeaderSize:][:linePointerSize])
		native.PutUint16(p[lowerOffset:], uint16(p.lower()+linePointerSize))
	}},
	{"a page from lost WAL", "the page has", func(_ *image, _ string, p page) { p.tuples()[0][40], p[0], p[3] = 0, 1, 1 }},
	{"an extra page", "only one of the pages", func(i *image, file string, p page) { i.files[file] = append(i.files[file], p...) }},
	{"a wrong abort hint", "a hint bit", func(_ *image, _ string, p page) {
		infomask := p.tuples()[0][infomaskOffset:]
		native.PutUint16(infomask, native.Uint16(infomask)&^xminCommitted|xminInvalid)
	}},
	{"a wrong commit hint", "a hint bit", func(_ *image, _ string, p page) {
		infomask := p.tuples()[0][infomaskOffset:]
		native.PutUint32(p.tuples()[0][xmaxOffset:], 1<<30)
		native.PutUint16(infomask, native.Uint16(infomask)&^xmaxInvalid|xmaxCommitted)
	}},
	{"a wrong visibility bit", "the visibility map", func(i *image, file string, p page) {
		native.PutUint16(p[flagsOffset:], 0)
		i.files[file+"_vm"] = visibilityMap(0b01)
	}},
	{"a visibility bit beyond the end", "block 1: the visibility map", func(i *image, file string, _ page) {
		i.files[file+"_vm"] = visibilityMap(0b01_00)
	}},
	{"an aborted row on an all-visible page", "is not visible", func(i *image, file string, p page) {
		native.PutUint16(p[flagsOffset:], allVisible)
		native.PutUint32(p.tuples()[0], 1<<30)
		native.PutUint16(p.tuples()[0][infomaskOffset:], xmaxInvalid)
		i.files[file+"_vm"] = visibilityMap(0b01)
	}},
	{"a wrong all-frozen bit", "is not frozen", func(i *image, file string, p page) {
		native.PutUint16(p[flagsOffset:], allVisible)
		native.PutUint16(p.tuples()[0][infomaskOffset:], xmaxInvalid)
		i.files[file+"_vm"] = visibilityMap(0b11)
	}},
	{"an extra prepared transaction", "the prepared transaction", func(i *image, _ string, p page) {
		i.files[twoPhaseDirectory+"/FFFFFFF0"] = p
	}},
	{"a lost commit", "pg_xact", func(i *image, _ string, _ page) { i.commitLog = nil }},
	{"checksums that were turned on", "pg_control", func(i *image, _ string, _ page) { i.control["Data page checksum version"] = "2" }},
}

// visibilityMap takes the entries of the first four blocks.
func visibilityMap(entries byte) []byte {
	file := make([]byte, pageSize)
	file[pageHeaderSize] = entries
	return file
}

// specimenTable is written once, when the cluster has formed.
const specimenTable = "CREATE TABLE specimen AS SELECT repeat('s', 100) AS body"

func checkComparison(round *comparison, primary *image) error {
	relations := maps.Clone(round.relations)
	maps.DeleteFunc(relations, func(_ string, r relation) bool { return r.Name != "app.specimen" })
	if len(relations) != 1 {
		return fmt.Errorf("the comparison has found %d tables named specimen", len(relations))
	}
	file := slices.Collect(maps.Keys(relations))[0]
	for _, damage := range damages {
		damaged := &image{"the damaged copy", maps.Clone(primary.files), maps.Clone(primary.control), primary.commitLog}
		damaged.files[file] = slices.Clone(primary.files[file])
		damage.apply(damaged, file, pageAt(damaged.files[file], 0))
		trial := &comparison{relations: relations, mask: round.mask, end: round.end, redo: round.end, differences: map[string]error{}}
		trial.compare(primary, damaged)
		if report := describeDifferences(trial.differences); !strings.Contains(report.Error(), damage.reported) {
			return fmt.Errorf("the comparison misses %s, and reports %w", damage.what, report)
		}
	}
	return nil
}
