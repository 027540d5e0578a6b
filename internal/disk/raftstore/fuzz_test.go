package raftstore

import (
	"bytes"
	"hash/fnv"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// For any file, readBuckets returns records or an error. The test repairs the checksums of the meta pages after each
// change, so that the fuzzer gets past them to the other pages.
func FuzzPages(f *testing.F) {
	dir := f.TempDir()
	s := mustOpen(f, Directory(dir), Options{})
	for i := uint64(1); i < 400; i += 50 {
		must(f, s.Logs.StoreLogs(entries(i, i+49)))
	}
	mustClose(f, s)
	seed, err := os.ReadFile(filepath.Join(dir, dbFile))
	must(f, err)
	f.Add(uint32(0), []byte{})
	f.Add(uint32(4096*3+8), []byte{2, 0, 255})
	f.Add(uint32(16+40), []byte{255, 255})
	f.Fuzz(func(t *testing.T, at uint32, change []byte) {
		b := bytes.Clone(seed)
		copy(b[int(at)%len(b):], change)
		for page := 0; page <= 4096; page += 4096 {
			m := b[page+pageHeaderSize : page+pageHeaderSize+metaSize]
			sum := fnv.New64a()
			sum.Write(m[:metaSize-8])
			nativeEndian.PutUint64(m[metaSize-8:], sum.Sum64())
		}
		n := 0
		_, err := readBuckets(bytes.NewReader(b), int64(len(b)), bucketReaders{tableBucket: func(_, _ []byte) error {
			n++
			return nil
		}})
		if err == nil && n == 0 {
			t.Error("got no records and no error")
		}
	})
}

// Any bytes that decode as an entry encode to the same bytes.
func FuzzEntry(f *testing.F) {
	f.Add(encodeEntry(entry(1)))
	f.Add(encodeEntry(&raft.Log{Extensions: []byte("more")}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var e raft.Log
		if err := decodeEntry(b, &e); err == nil && !bytes.Equal(encodeEntry(&e), b) {
			t.Errorf("%x was read as %+v, which is written as %x", b, e, encodeEntry(&e))
		}
	})
}
