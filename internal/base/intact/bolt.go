package intact

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
)

// A bbolt database is a tree of pages. bbolt trusts them: if one is missing or damaged, it ends the process from a
// goroutine of its own, and does not name the file. Numbers have the byte order of the machine.
//
//	page            number (8 bytes), kind (2), number of elements (2), number of further pages (4); the elements
//	meta            magic (4), version (4), page size (4), flags (4), root page (8), sequence (8), free list (8),
//	                number of pages (8), transaction (8), checksum (8)
//	branch element  offset of its key from the element (4), size of the key (4), page (8)
//	leaf element    flags (4), offset (4), size of the key (4), size of the value (4)
//	bucket          root page (8), sequence (8); a leaf follows if there is no root page
const (
	pageHeader, elementSize, bucketHeader = 16, 16, 16
	metaSize                              = 64
	branchPage, leafPage                  = 1, 2
	isBucket                              = 1
	maxDepth                              = 64
)

// Bolt returns an error if the page structure of a bbolt database is damaged. It cannot detect corrupt values. A
// missing or empty file counts as a new database. No process may write to the file during the check.
func Bolt(name string) error {
	f, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // it was only read
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	t := tree{file: f, pageSize: uint64(os.Getpagesize()), seen: map[uint64]bool{}}
	root := t.readMeta()
	switch {
	case root == 0:
		return fmt.Errorf("%s is damaged: it has no valid header", name)
	case t.pages > uint64(info.Size())/t.pageSize:
		return fmt.Errorf("%s is damaged: it was cut short", name)
	case !t.validPage(root, nil, nil, 0):
		return fmt.Errorf("%s is damaged at offset %d: a page is invalid", name, t.last*t.pageSize)
	}
	return nil
}

type tree struct {
	file            io.ReaderAt
	pageSize, pages uint64
	seen            map[uint64]bool
	last            uint64 // the page that was read last
}

func number32(b []byte) uint64 { return uint64(binary.NativeEndian.Uint32(b)) }

// readMeta reads both meta pages, and returns the root page named by the newest valid meta page, or 0 if neither is
// valid.
func (t *tree) readMeta() (root uint64) {
	var latest uint64
	for page := range uint64(2) {
		meta := make([]byte, metaSize)
		sum := fnv.New64a()
		_, err := t.file.ReadAt(meta, int64(page*t.pageSize+pageHeader))
		sum.Write(meta[:metaSize-8])
		field := func(offset int) uint64 { return binary.NativeEndian.Uint64(meta[offset:]) }
		if err == nil && sum.Sum64() == field(56) && number32(meta[8:]) >= metaSize && field(48) >= latest {
			t.pageSize = number32(meta[8:])
			root = field(16)
			t.pages = field(40)
			latest = field(48)
		}
	}
	return root
}

// validPage reports whether a page and its descendants are valid. Their keys must lie in the range [from, to), where a
// nil upper bound means no limit.
func (t *tree) validPage(id uint64, from, to []byte, depth int) bool {
	if id < 2 || id >= t.pages || depth > maxDepth {
		return false
	}
	t.last = id
	page := make([]byte, t.pageSize)
	if _, err := t.file.ReadAt(page, int64(id*t.pageSize)); err != nil || binary.NativeEndian.Uint64(page) != id {
		return false
	}
	further := number32(page[12:])
	for i := id; i <= id+further; i++ {
		if i >= t.pages || t.seen[i] {
			return false
		}
		t.seen[i] = true
	}
	return t.validElements(io.NewSectionReader(t.file, int64(id*t.pageSize), int64((1+further)*t.pageSize)), page, from, to, depth)
}

// validElements reports whether the elements of a page, and the pages below them, are valid. Their keys must lie in the
// range [from, to). The parameter head holds the first bytes of the page, which the caller has already read.
func (t *tree) validElements(page *io.SectionReader, head, from, to []byte, depth int) bool {
	read := func(offset, size uint64) []byte { // nil if it is not within the page
		if offset+size <= uint64(len(head)) {
			return head[offset : offset+size]
		} else if offset+size > uint64(page.Size()) {
			return nil
		}
		b := make([]byte, size)
		if _, err := page.ReadAt(b, int64(offset)); err != nil {
			return nil
		}
		return b
	}
	kind := binary.NativeEndian.Uint16(head[8:])
	count := uint64(binary.NativeEndian.Uint16(head[10:]))
	elements := read(pageHeader, count*elementSize)
	if elements == nil || (kind != leafPage && (kind != branchPage || count == 0)) {
		return false
	}
	for i := count; i > 0; i-- { // backwards, because each key is the upper bound for the keys before it
		element := elements[(i-1)*elementSize:]
		at := pageHeader + (i-1)*elementSize
		place := element
		if kind == leafPage {
			place = element[4:]
		}
		key := read(at+number32(place), number32(place[4:]))
		if len(key) == 0 || bytes.Compare(key, from) < 0 || (to != nil && bytes.Compare(key, to) >= 0) {
			return false
		}
		value := at + number32(place) + uint64(len(key))
		size := number32(element[12:])
		switch {
		case kind == branchPage && !t.validPage(binary.NativeEndian.Uint64(element[8:]), key, to, depth+1),
			kind == leafPage && value+size > uint64(page.Size()),
			kind == leafPage && number32(element)&isBucket != 0 && !t.validBucket(read(value, size), depth+1):
			return false
		}
		to = key
	}
	return true
}

func (t *tree) validBucket(b []byte, depth int) bool {
	if len(b) < bucketHeader || depth > maxDepth {
		return false
	}
	if root := binary.NativeEndian.Uint64(b); root != 0 {
		return t.validPage(root, nil, nil, depth)
	}
	leaf := b[bucketHeader:]
	return len(leaf) >= pageHeader && binary.NativeEndian.Uint16(leaf[8:]) == leafPage &&
		t.validElements(io.NewSectionReader(bytes.NewReader(leaf), 0, int64(len(leaf))), leaf, nil, nil, depth)
}
