// The parts of PostgreSQL's page format that its masks hide, and that must be right all the same: hint bits and the visibility map.

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// These come from bufpage.h, itemid.h, htup_details.h, clog.c and visibilitymap.c, and are the same from PostgreSQL 15 to 18.
const (
	pageSize       = 8192
	pageHeaderSize = 24
	flagsOffset    = 10
	lowerOffset    = 12
	allVisible     = 0x0004

	linePointerSize = 4
	normalPointer   = 1

	xmaxOffset     = 4
	infomaskOffset = 20
	xmaxLockOnly   = 0x0080
	xminCommitted  = 0x0100
	xminInvalid    = 0x0200
	xminFrozen     = xminCommitted | xminInvalid
	xmaxCommitted  = 0x0400
	xmaxInvalid    = 0x0800
	xmaxIsMulti    = 0x1000

	firstNormalXID  = 3
	statusCommitted = 1
	allFrozenBit    = 2
)

var native = binary.NativeEndian

type page []byte

var zeroPage = make(page, pageSize)

// pageAt returns zeros beyond the end of the file. A primary extends a relation without WAL, so files may differ in trailing zero pages.
func pageAt(file []byte, block int) page {
	if len(file) < (block+1)*pageSize {
		return zeroPage
	}
	return file[block*pageSize:][:pageSize]
}

type lsn uint64

func (l lsn) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

func (p page) lsn() lsn { return lsn(native.Uint32(p))<<32 | lsn(native.Uint32(p[4:])) }

func (p page) lower() int { return int(native.Uint16(p[lowerOffset:])) }

// isUnused is also true of a heap page that a primary has initialized for a row that it never inserted. Only the row would have been logged.
func (p page) isUnused() bool {
	return string(p) == string(zeroPage) || (p.lsn() == 0 && p.lower() == pageHeaderSize)
}

// tuples returns the rest of a heap page from the start of each tuple.
func (p page) tuples() (tuples [][]byte) {
	for at := pageHeaderSize; at+linePointerSize <= min(p.lower(), pageSize); at += linePointerSize {
		pointer := native.Uint32(p[at:])
		if offset := pointer & 0x7fff; pointer>>15&3 == normalPointer && offset+infomaskOffset+2 <= pageSize {
			tuples = append(tuples, p[offset:])
		}
	}
	return tuples
}

// twoBits reads an entry of the commit log or the visibility map.
func twoBits(entries []byte, index int) byte {
	if index/4 >= len(entries) {
		return 0
	}
	return entries[index/4] >> (index % 4 * 2) & 3
}

// commitLog is the first segment of pg_xact, which has room for a million transactions.
type commitLog []byte

func (l commitLog) hasCommitted(xid uint32) bool { return twoBits(l, int(xid)) == statusCommitted }

// checkHints returns an error for the first hint bit of a heap page that contradicts the commit log.
func (p page) checkHints(log commitLog) error {
	for _, tuple := range p.tuples() {
		xmin, xmax, infomask := native.Uint32(tuple), native.Uint32(tuple[xmaxOffset:]), native.Uint16(tuple[infomaskOffset:])
		contradicts := func(xid uint32, committed, invalid uint16) bool {
			hint := infomask & (committed | invalid)
			return xid >= firstNormalXID && (hint == committed && !log.hasCommitted(xid) || hint == invalid && log.hasCommitted(xid))
		}
		// A lock is marked invalid when its transaction has ended in either way.
		isDeleter := infomask&(xmaxLockOnly|xmaxIsMulti) == 0
		if contradicts(xmin, xminCommitted, xminInvalid) || (isDeleter && contradicts(xmax, xmaxCommitted, xmaxInvalid)) {
			return fmt.Errorf("a hint bit contradicts the commit log: infomask %#04x, xmin %d (committed: %v), xmax %d (committed: %v)",
				infomask, xmin, log.hasCommitted(xmin), xmax, log.hasCommitted(xmax))
		}
	}
	return nil
}

// visibilityBits returns the entries of a visibility map up to the last one that is set. No table here needs a second page of them.
func visibilityBits(file []byte) []byte {
	return bytes.TrimRight(pageAt(file, 0)[pageHeaderSize:], "\x00")
}

// checkVisibility returns an error unless the bits of a visibility map are true of a heap page. It allows a frozen row to be locked,
// because the primary logs that it has cleared the all-frozen bit only if its own map had it.
func (p page) checkVisibility(bits byte, log commitLog) error {
	if bits == 0 {
		return nil
	}
	if native.Uint16(p[flagsOffset:])&allVisible == 0 {
		return fmt.Errorf("the visibility map has the bits %02b, but the page is not all-visible", bits)
	}
	for _, tuple := range p.tuples() {
		xmin, xmax, infomask := native.Uint32(tuple), native.Uint32(tuple[xmaxOffset:]), native.Uint16(tuple[infomaskOffset:])
		isFrozen := xmin < firstNormalXID || infomask&xminFrozen == xminFrozen
		isDeleted := infomask&(xmaxLockOnly|xmaxIsMulti|xmaxInvalid) == 0 && log.hasCommitted(xmax)
		if isDeleted || (!isFrozen && !log.hasCommitted(xmin)) {
			return fmt.Errorf("an all-visible page has a row that is not visible: infomask %#04x, xmin %d, xmax %d", infomask, xmin, xmax)
		}
		if bits&allFrozenBit != 0 && !isFrozen {
			return fmt.Errorf("an all-frozen page has a row that is not frozen: infomask %#04x, xmin %d", infomask, xmin)
		}
	}
	return nil
}
