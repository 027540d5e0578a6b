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

// boltFileVerifier reads and validates a bbolt file page by page. bbolt itself checks only the start of a file. If a
// later page is damaged, bbolt returns wrong data, panics or faults, sometimes on its own goroutines where the caller
// cannot recover (in freepages). A file is therefore handed to bbolt only after all its pages have been verified. The
// layout is bbolt's file version 2; see bbolt's package internal/common.
type boltFileVerifier struct {
	file            io.ReaderAt
	pageSize        uint64
	pageCount       uint64          // number of pages ever used; all valid page IDs are lower
	referencedPages map[uint64]bool // IDs of the pages that the tree or the free list has referenced so far
	lastKey         []byte          // the key read last, for checking the order
	leafFlags       uint32          // expected flags of leaf elements: 1 for buckets, 0 for records
	visitLeaf       func(key, value []byte) error
}

const (
	pageHeaderSize    = 16 // sizes in bytes: page ID 8, kind 2, count 2, overflow pages 4
	bucketHeaderSize  = 16 // sizes in bytes: root page 8, sequence 8
	elementHeaderSize = 16 // leaf: flags 4, position 4, key size 4, value size 4; branch: position 4, key size 4, page 8

	pageKindBranch, pageKindLeaf, pageKindMeta, pageKindFreelist = 1, 2, 4, 16

	noFreelist              = math.MaxUint64 // the free list's page ID in a meta page if no free list is stored
	overflowedFreelistCount = math.MaxUint16 // a free list with this count stores its real count in its first element

	metaSize    = 64
	metaMagic   = 0xED0CDAED
	metaVersion = 2
)

// metaPage holds the fields of a meta page that the verifier uses.
type metaPage struct{ pageSize, rootPage, freelistPage, pageCount, txID uint64 }

var nativeEndian = binary.NativeEndian

// readAt fills b from the start of a page. A file that ends too early is damaged; one that cannot be read is not.
func (v *boltFileVerifier) readAt(b []byte, id uint64) error {
	switch _, err := v.file.ReadAt(b, int64(id*v.pageSize)); {
	case err == io.EOF:
		return damagef("page %d: %w", id, err)
	case err != nil:
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// readMeta reads one of the two meta pages, which bbolt writes alternately. Both must be valid: if one were damaged,
// bbolt would silently use the other, and the last write could be lost.
func (v *boltFileVerifier) readMeta(id uint64) (metaPage, error) {
	b := make([]byte, pageHeaderSize+metaSize)
	if err := v.readAt(b, id); err != nil {
		return metaPage{}, err
	}
	head, b := b[:pageHeaderSize], b[pageHeaderSize:]
	sum := fnv.New64a()
	sum.Write(b[:metaSize-8])
	if nativeEndian.Uint64(head) != id || nativeEndian.Uint16(head[8:]) != pageKindMeta || nativeEndian.Uint32(b) != metaMagic ||
		nativeEndian.Uint32(b[4:]) != metaVersion || nativeEndian.Uint64(b[metaSize-8:]) != sum.Sum64() {
		return metaPage{}, damagef("invalid page %d", id)
	}
	return metaPage{uint64(nativeEndian.Uint32(b[8:])), nativeEndian.Uint64(b[16:]), nativeEndian.Uint64(b[32:]), nativeEndian.Uint64(b[40:]), nativeEndian.Uint64(b[48:])}, nil
}

// bucketReaders maps bucket names to the functions that receive their records.
type bucketReaders map[string]func(key, value []byte) error

// readBuckets passes the records of each bucket, in key order, to the bucket's function in want. It returns the ID of
// the file's last transaction. The file must have exactly the buckets in want.
func readBuckets(file io.ReaderAt, length int64, want bucketReaders) (tx uint64, err error) {
	v := &boltFileVerifier{file: file, referencedPages: map[uint64]bool{}}
	first, err := v.readMeta(0)
	if err != nil {
		return 0, err
	}
	v.pageSize = first.pageSize
	second, err := v.readMeta(1)
	if err != nil {
		return 0, err
	}
	newest, older := first, second
	if second.txID > first.txID {
		newest, older = second, first
	}
	if newest.txID != older.txID+1 || newest.pageSize != older.pageSize || newest.pageCount > uint64(length)/v.pageSize {
		return 0, damagef("the meta pages do not match each other or the file size of %d bytes", length)
	}
	v.pageCount, v.leafFlags = newest.pageCount, 1
	found := Records{}
	v.visitLeaf = func(key, value []byte) error {
		found[string(key)] = value
		return nil
	}
	if _, err := v.readTree(newest.rootPage); err != nil {
		return 0, err
	}
	if want[tableBucket] != nil && len(found) == 2 && found[confBucket] != nil && found[logsBucket] != nil {
		return 0, ErrLegacy
	}
	for name := range found {
		if want[name] == nil {
			return 0, damagef("unexpected bucket %q", name)
		}
	}
	for name, f := range want {
		v.lastKey, v.leafFlags, v.visitLeaf = nil, 0, f
		switch b := found[name]; {
		case len(b) < bucketHeaderSize:
			err = damagef("missing bucket %q", name)
		case nativeEndian.Uint64(b) != 0:
			_, err = v.readTree(nativeEndian.Uint64(b))
		case len(b) != bucketHeaderSize+pageHeaderSize || nativeEndian.Uint16(b[bucketHeaderSize+8:]) != pageKindLeaf || nativeEndian.Uint16(b[bucketHeaderSize+10:]) != 0: // the bucket is not empty
			_, err = v.readElements(0, b[bucketHeaderSize:]) // a small bucket is stored inline
		}
		if err != nil {
			return 0, err
		}
	}
	if newest.freelistPage != noFreelist {
		err = v.checkFreelist(newest.freelistPage)
	}
	return newest.txID, err
}

// checkFreelist verifies that no page on the free list is in use. This detects two kinds of damage. A damaged page
// number can point to an outdated, freed page whose records all have correct checksums. And a damaged free list can
// name a live page, which bbolt would overwrite.
func (v *boltFileVerifier) checkFreelist(id uint64) error {
	b, err := v.readPage(id)
	if err != nil {
		return err
	}
	count, ids := uint64(nativeEndian.Uint16(b[10:])), b[pageHeaderSize:]
	if count == overflowedFreelistCount {
		count, ids = nativeEndian.Uint64(ids), ids[8:]
	}
	if nativeEndian.Uint16(b[8:]) != pageKindFreelist || count > uint64(len(ids)/8) {
		return damagef("invalid page %d", id)
	}
	for i := range count {
		free := nativeEndian.Uint64(ids[8*i:])
		if free < 2 || free >= v.pageCount || v.referencedPages[free] {
			return damagef("free page %d is in use or does not exist", free)
		}
		v.referencedPages[free] = true
	}
	return nil
}

// readTree reads a page and its descendants, and returns its first key.
func (v *boltFileVerifier) readTree(id uint64) ([]byte, error) {
	b, err := v.readPage(id)
	if err != nil {
		return nil, err
	}
	return v.readElements(id, b)
}

// readPage returns the bytes of a page with its overflow pages, and marks them as in use.
func (v *boltFileVerifier) readPage(id uint64) ([]byte, error) {
	if id < 2 || id >= v.pageCount {
		return nil, damagef("page %d is out of range", id)
	}
	head := make([]byte, pageHeaderSize)
	if err := v.readAt(head, id); err != nil {
		return nil, err
	}
	overflow := uint64(nativeEndian.Uint32(head[12:]))
	if nativeEndian.Uint64(head) != id || id+overflow >= v.pageCount {
		return nil, damagef("invalid page %d", id)
	}
	for i := id; i <= id+overflow; i++ {
		if v.referencedPages[i] {
			return nil, damagef("page %d is referenced twice", i)
		}
		v.referencedPages[i] = true
	}
	b := make([]byte, (overflow+1)*v.pageSize)
	if err := v.readAt(b, id); err != nil {
		return nil, err
	}
	return b, nil
}

// readElements reads the elements of a branch or leaf page, and returns its first key.
func (v *boltFileVerifier) readElements(id uint64, b []byte) (first []byte, err error) {
	if len(b) < pageHeaderSize {
		return nil, damagef("invalid page %d", id)
	}
	kind, count := nativeEndian.Uint16(b[8:]), int(nativeEndian.Uint16(b[10:]))
	hasElements := (kind == pageKindBranch || kind == pageKindLeaf) && count > 0
	if !hasElements || pageHeaderSize+count*elementHeaderSize > len(b) {
		return nil, damagef("invalid page %d", id)
	}
	for i := range count {
		e := b[pageHeaderSize+i*elementHeaderSize:]
		at, keySize, valueSize := e, uint64(nativeEndian.Uint32(e[4:])), uint64(0)
		if kind == pageKindLeaf {
			at, keySize, valueSize = e[4:], uint64(nativeEndian.Uint32(e[8:])), uint64(nativeEndian.Uint32(e[12:]))
		}
		begin := uint64(nativeEndian.Uint32(at))
		// The first key must start right after the last element header. Checking that detects a damaged element count.
		firstKeyMisplaced := i == 0 && begin != uint64(count*elementHeaderSize)
		outOfBounds := begin < elementHeaderSize || begin+keySize+valueSize > uint64(len(e))
		if keySize == 0 || firstKeyMisplaced || outOfBounds {
			return nil, damagef("page %d, invalid element %d", id, i)
		}
		key, value := e[begin:begin+keySize:begin+keySize], e[begin+keySize:begin+keySize+valueSize:begin+keySize+valueSize]
		if i == 0 {
			first = key
		}
		if kind == pageKindBranch {
			childKey, err := v.readTree(nativeEndian.Uint64(e[8:]))
			if err == nil && !slices.Equal(childKey, key) {
				err = damagef("page %d, the key of element %d does not match its child page", id, i)
			}
			if err != nil {
				return nil, err
			}
			continue
		}
		if nativeEndian.Uint32(e) != v.leafFlags || bytes.Compare(key, v.lastKey) <= 0 {
			return nil, damagef("page %d, invalid element %d", id, i)
		}
		v.lastKey = key
		if err := v.visitLeaf(key, value); err != nil {
			return nil, err
		}
	}
	return first, nil
}
