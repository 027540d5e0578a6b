package raftstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"slices"
)

// pages reads a bbolt file as the pages it consists of. bbolt itself checks only
// how a file begins; on damage further on it panics or faults, partly on goroutines
// of its own, where nobody can recover (its freepages), or reads something else. So
// it gets to see a file only when this reader has found all pages in order. The
// layout is that of bbolt's file version 2 (its internal/common).
type pages struct {
	file io.ReaderAt
	size uint64          // of a page
	end  uint64          // the first page that was never used
	seen map[uint64]bool // pages that something refers to
	last []byte          // key read last
	kind uint32          // flags of the elements: 1 for tables, 0 for records
	leaf func(key, value []byte) error
}

const (
	pageHead   = 16 // id 8, kind 2, count 2, further pages 4
	bucketHead = 16 // root page 8, sequence 8
	elemHead   = 16 // leaf: flags 4, position 4, length of key 4, of value 4; branch: position 4, length of key 4, page 8

	kindBranch, kindLeaf, kindMeta, kindFreelist = 1, 2, 4, 16

	noFreelist = math.MaxUint64 // in a meta page, in place of the page number
	longCount  = math.MaxUint16 // in a freelist page: the count is its first element

	metaSize    = 64
	metaMagic   = 0xED0CDAED
	metaVersion = 2
)

// meta is the part of a meta page that matters here.
type meta struct{ size, root, freelist, end, tx uint64 }

var native = binary.NativeEndian

// meta reads one of the two meta pages, which take turns. The older one has to be
// in order too: bbolt would make do with either, and forget the last write.
func (p *pages) meta(id uint64) (meta, error) {
	b := make([]byte, pageHead+metaSize)
	if _, err := p.file.ReadAt(b, int64(id*p.size)); err != nil {
		return meta{}, fmt.Errorf("page %d: %w", id, err)
	}
	head, b := b[:pageHead], b[pageHead:]
	sum := fnv.New64a()
	sum.Write(b[:metaSize-8])
	if native.Uint64(head) != id || native.Uint16(head[8:]) != kindMeta || native.Uint32(b) != metaMagic ||
		native.Uint32(b[4:]) != metaVersion || native.Uint64(b[metaSize-8:]) != sum.Sum64() {
		return meta{}, damage("invalid page %d", id)
	}
	return meta{uint64(native.Uint32(b[8:])), native.Uint64(b[16:]), native.Uint64(b[32:]), native.Uint64(b[40:]), native.Uint64(b[48:])}, nil
}

// buckets maps bucket names to the functions that take their records.
type buckets map[string]func(key, value []byte) error

// readBuckets reads a file that has exactly the wanted buckets, each in key order, and returns
// the number of the last write.
func readBuckets(file io.ReaderAt, length int64, want buckets) (tx uint64, err error) {
	p := &pages{file: file, seen: map[uint64]bool{}}
	first, err := p.meta(0)
	if err != nil {
		return 0, err
	}
	p.size = first.size
	second, err := p.meta(1)
	if err != nil {
		return 0, err
	}
	newest, older := first, second
	if second.tx > first.tx {
		newest, older = second, first
	}
	if newest.tx != older.tx+1 || newest.size != older.size || newest.end > uint64(length)/p.size {
		return 0, damage("the meta pages do not match each other or the file size of %d bytes", length)
	}
	p.end, p.kind = newest.end, 1
	found := Records{}
	p.leaf = func(key, value []byte) error {
		found[string(key)] = value
		return nil
	}
	if _, err := p.read(newest.root); err != nil {
		return 0, err
	}
	if want[bucket] != nil && len(found) == 2 && found[confBucket] != nil && found[logsBucket] != nil {
		return 0, ErrLegacy
	}
	for name := range found {
		if want[name] == nil {
			return 0, damage("unexpected bucket %q", name)
		}
	}
	for name, f := range want {
		p.last, p.kind, p.leaf = nil, 0, f
		switch b := found[name]; {
		case len(b) < bucketHead:
			err = damage("missing bucket %q", name)
		case native.Uint64(b) != 0:
			_, err = p.read(native.Uint64(b))
		case len(b) != bucketHead+pageHead || native.Uint16(b[bucketHead+8:]) != kindLeaf || native.Uint16(b[bucketHead+10:]) != 0: // not empty
			_, err = p.elements(0, b[bucketHead:]) // a small table stands in place of its page's number
		}
		if err != nil {
			return 0, err
		}
	}
	if newest.freelist != noFreelist {
		err = p.checkFreelist(newest.freelist)
	}
	return newest.tx, err
}

// checkFreelist verifies that no free page is in use. A damaged page number can lead to an outdated
// page whose records all have correct checksums; such a page is on the free list. And bbolt would
// overwrite a live page that a damaged list names.
func (p *pages) checkFreelist(id uint64) error {
	b, err := p.page(id)
	if err != nil {
		return err
	}
	count, ids := uint64(native.Uint16(b[10:])), b[pageHead:]
	if count == longCount {
		count, ids = native.Uint64(ids), ids[8:]
	}
	if native.Uint16(b[8:]) != kindFreelist || count > uint64(len(ids)/8) {
		return damage("invalid page %d", id)
	}
	for i := range count {
		free := native.Uint64(ids[8*i:])
		if free < 2 || free >= p.end || p.seen[free] {
			return damage("free page %d is in use or does not exist", free)
		}
		p.seen[free] = true
	}
	return nil
}

// read reads a page and those below it, and returns its first key.
func (p *pages) read(id uint64) ([]byte, error) {
	b, err := p.page(id)
	if err != nil {
		return nil, err
	}
	return p.elements(id, b)
}

// page returns the bytes of a page with its overflow pages, and marks them as in use.
func (p *pages) page(id uint64) ([]byte, error) {
	if id < 2 || id >= p.end {
		return nil, damage("page %d is out of range", id)
	}
	head := make([]byte, pageHead)
	if _, err := p.file.ReadAt(head, int64(id*p.size)); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	more := uint64(native.Uint32(head[12:]))
	if native.Uint64(head) != id || id+more >= p.end {
		return nil, damage("invalid page %d", id)
	}
	for i := id; i <= id+more; i++ {
		if p.seen[i] {
			return nil, damage("page %d is referenced twice", i)
		}
		p.seen[i] = true
	}
	b := make([]byte, (more+1)*p.size)
	if _, err := p.file.ReadAt(b, int64(id*p.size)); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	return b, nil
}

// elements reads what is on a page.
func (p *pages) elements(id uint64, b []byte) (first []byte, err error) {
	if len(b) < pageHead {
		return nil, damage("invalid page %d", id)
	}
	kind, count := native.Uint16(b[8:]), int(native.Uint16(b[10:]))
	if kind != kindBranch && kind != kindLeaf || count == 0 || pageHead+count*elemHead > len(b) {
		return nil, damage("invalid page %d", id)
	}
	for i := range count {
		e := b[pageHead+i*elemHead:]
		at, key, value := e, uint64(native.Uint32(e[4:])), uint64(0)
		if kind == kindLeaf {
			at, key, value = e[4:], uint64(native.Uint32(e[8:])), uint64(native.Uint32(e[12:]))
		}
		begin := uint64(native.Uint32(at))
		// The first key follows the last element, which exposes a damaged count.
		if key == 0 || begin < elemHead || i == 0 && begin != uint64(count*elemHead) || begin+key+value > uint64(len(e)) {
			return nil, damage("page %d, invalid element %d", id, i)
		}
		k, v := e[begin:begin+key:begin+key], e[begin+key:begin+key+value:begin+key+value]
		if i == 0 {
			first = k
		}
		if kind == kindBranch {
			below, err := p.read(native.Uint64(e[8:]))
			if err == nil && !slices.Equal(below, k) {
				err = damage("page %d, the key of element %d does not match its child page", id, i)
			}
			if err != nil {
				return nil, err
			}
			continue
		}
		if native.Uint32(e) != p.kind || bytes.Compare(k, p.last) <= 0 {
			return nil, damage("page %d, invalid element %d", id, i)
		}
		p.last = k
		if err := p.leaf(k, v); err != nil {
			return nil, err
		}
	}
	return first, nil
}
