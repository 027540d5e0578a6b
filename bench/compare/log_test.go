package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// This file is the evidence for a decision in internal/disk/raftstore/doc.go: the log does not use raft-wal.

func must(tb testing.TB, errs ...error) {
	tb.Helper()
	if err := errors.Join(errs...); err != nil {
		tb.Fatal(err)
	}
}

// logOpener opens the Raft log in dir, and returns it with a function that closes it.
type logOpener func(tb testing.TB, dir string) (raft.LogStore, func())

func openJournal(tb testing.TB, dir string) (raft.LogStore, func()) {
	s, err := raftstore.Open(raftstore.Directory(dir), raftstore.Options{Node: "n", WriteTimeout: time.Minute})
	must(tb, err)
	return s.Logs, func() { must(tb, s.Close()) }
}

func openWAL(segmentSize int) logOpener {
	return func(tb testing.TB, dir string) (raft.LogStore, func()) {
		meta := &metadb.BoltMetaDB{} // raft-wal does not close it
		w, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(segmentSize))
		must(tb, err)
		return w, func() { must(tb, w.Close(), meta.Close()) }
	}
}

// Three entries are stored and acknowledged one by one, and then one bit flips on the disk.
// Neither log reports an error. If raft-wal ever does, the decision should be revisited.
func TestLog_OneFlippedBit(t *testing.T) {
	stored := []string{"token 2", "token 4", "token 6"}
	for name, c := range map[string]struct {
		open    logOpener
		damaged string
		want    []string
	}{
		"the journal keeps the last entry":   {openJournal, "token 6", stored},
		"the journal keeps an earlier entry": {openJournal, "token 4", stored},
		"raft-wal drops the last entry":      {openWAL(1 << 20), "token 6", stored[:2]},
		"raft-wal alters an earlier entry":   {openWAL(1 << 20), "token 4", []string{"token 2", "token 5", "token 6"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			log, done := c.open(t, dir)
			for i, data := range stored {
				must(t, log.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: []byte(data)}))
			}
			done()
			flipLastBit(t, dir, c.damaged)

			log, done = c.open(t, dir)
			defer done()
			last, err := log.LastIndex()
			must(t, err)
			var got []string
			for i := range last {
				var e raft.Log
				must(t, log.GetLog(i+1, &e))
				got = append(got, string(e.Data))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// flipLastBit damages the first occurrence of text in the files of dir.
func flipLastBit(t *testing.T, dir, text string) {
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, file := range slices.DeleteFunc(files, os.DirEntry.IsDir) {
		path := filepath.Join(dir, file.Name())
		b, err := os.ReadFile(path)
		must(t, err)
		if at := bytes.Index(b, []byte(text)); at >= 0 {
			b[at+len(text)-1] ^= 1
			must(t, os.WriteFile(path, b, 0o600))
			return
		}
	}
	t.Fatalf("no file contains %q", text)
}

// The benchmark appends the same entries to both logs in turn. The entry sizes correspond to about 1, 16 and 256
// commands. The mean includes the time to move entries from the journal to the table.
func BenchmarkLog_Append(b *testing.B) {
	for _, size := range []int{64, 1 << 10, 16 << 10} {
		b.Run(fmt.Sprint("bytes=", size), func(b *testing.B) {
			logs, took := map[string]raft.LogStore{}, map[string][]time.Duration{}
			for name, open := range map[string]logOpener{"journal": openJournal, "raft-wal": openWAL(wal.DefaultSegmentSize)} {
				log, done := open(b, b.TempDir())
				b.Cleanup(done)
				logs[name] = log
			}
			e := raft.Log{Term: 1, Data: make([]byte, size)}
			for b.Loop() {
				e.Index++
				for name, log := range logs {
					began := time.Now()
					err := log.StoreLog(&e)
					took[name] = append(took[name], time.Since(began))
					must(b, err)
				}
			}
			for name, all := range took {
				var sum time.Duration
				for _, one := range all {
					sum += one
				}
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2].Seconds()*1000, name+"-p50-ms")
				b.ReportMetric(sum.Seconds()*1000/float64(len(all)), name+"-mean-ms")
			}
		})
	}
}
