package boltstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/lease"
)

const boltFile = "raft-boltdb.db"

// journal is the zero LogStore, which selects the built-in log store.
var journal raftlease.LogStore

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func openStore(dir string, l raftlease.LogStore) (*raftstore.Store, error) {
	return raftstore.Open(l.In(raftstore.Directory(dir)), raftstore.Options{Node: "a", WriteTimeout: time.Minute})
}

func makeEntries(from, to, term uint64, size int) (all []*raft.Log) {
	for i := from; i <= to; i++ {
		all = append(all, &raft.Log{Index: i, Term: term, Data: bytes.Repeat([]byte{byte(i)}, size), AppendedAt: time.Unix(int64(i), 0)})
	}
	return all
}

// readableContents returns everything that Raft can read from s.
func readableContents(s *raftstore.Store) (all []string) {
	first, _ := s.Logs.FirstIndex()
	last, _ := s.Logs.LastIndex()
	for i := first; i <= last && last > 0; i++ {
		var e raft.Log
		err := s.Logs.GetLog(i, &e)
		all = append(all, fmt.Sprintf("%d %d %v %x %x %v", e.Index, e.Term, e.Type, e.Data, e.Extensions, err))
	}
	snapshots, _ := s.Snapshots.List()
	for _, meta := range snapshots {
		all = append(all, fmt.Sprint("snapshot ", meta.Index))
	}
	candidate, _ := s.Stable.Get([]byte("LastVoteCand"))
	return append(all, fmt.Sprint(s.Stable.Promised(), candidate))
}

// raftWrites has one write of each kind that Raft makes.
var raftWrites = []func(*raftstore.Store) error{
	func(s *raftstore.Store) error { return s.Logs.StoreLogs(makeEntries(1, 100, 1, 40)) },
	func(s *raftstore.Store) error {
		return errors.Join(s.Stable.SetUint64([]byte("LastVoteTerm"), 2), s.Stable.Set([]byte("LastVoteCand"), []byte("b")))
	},
	func(s *raftstore.Store) error { return s.Logs.StoreLogs(makeEntries(80, 90, 2, 40)) }, // replaces a suffix
	func(s *raftstore.Store) error { return s.Logs.DeleteRange(1, 20) },
	func(s *raftstore.Store) error { // stores a snapshot whose last entry is not in the log
		sink, err := s.Snapshots.Create(1, 90, 3, raft.Configuration{}, 1, nil)
		if err != nil {
			return err
		}
		_, err = io.WriteString(sink, "state")
		return errors.Join(err, sink.Close())
	},
	func(s *raftstore.Store) error { return s.Logs.DeleteRange(90, 90) }, // leaves the log empty
	func(s *raftstore.Store) error { return s.Logs.StoreLogs(makeEntries(91, 250, 3, 40)) },
}

// A node keeps its grants and its token order when it changes the log store at each start.
func TestNode_ConvertsInBothDirections(t *testing.T) {
	dir, last := t.TempDir(), uint64(0)
	path := filepath.Join(dir, boltFile)
	for i, logStore := range []raftlease.LogStore{New(), journal, New(), New()} {
		n, err := raftlease.Open(raftlease.Config{
			Dir: dir, Listen: "127.0.0.1:0", Cluster: raftlease.Alone(), LogStore: logStore, Logger: slog.New(slog.DiscardHandler),
		})
		must(t, err)
		for before := range i {
			if _, err := n.Acquire(t.Context(), fmt.Sprint("job ", before), "another", time.Hour); !errors.Is(err, lease.ErrHeld) {
				t.Errorf("start %d, lease %d: got %v, want it held", i, before, err)
			}
		}
		g, err := n.Acquire(t.Context(), fmt.Sprint("job ", i), "owner", time.Hour)
		index := n.Status().LastIndex
		must(t, err, n.Close())
		if g.Token <= last {
			t.Errorf("token %d follows %d", g.Token, last)
		}
		last = g.Token

		if info, err := raftlease.InspectDirectory(dir); err != nil || info.Leases != i+1 {
			t.Errorf("start %d: inspect: %+v, %v", i, info, err)
		}
		// InspectDirectory must not have converted the directory, and plain raft-boltdb must be able to read the log.
		if _, err := os.Stat(path); (err == nil) != (logStore.String() == "boltdb") {
			t.Fatalf("start %d with %v: %s: %v", i, logStore, boltFile, err)
		} else if err == nil {
			s, err := raftboltdb.NewBoltStore(path)
			must(t, err)
			must(t, s.GetLog(index, new(raft.Log)), s.Close())
		}
	}
	if info, err := raftlease.Recover(dir, time.Hour); err != nil || info.Leases != 4 {
		t.Errorf("recover: %+v, %v", info, err)
	}
	s, err := openStore(dir, New())
	must(t, err)
	must(t, s.Close())
	if !s.Identity().Restored {
		t.Errorf("identity after the recovery: %+v", s.Identity())
	}
}

func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{64, 16 << 10} {
		for _, logStore := range []raftlease.LogStore{journal, New()} {
			b.Run(fmt.Sprint(logStore, "/", size), func(b *testing.B) {
				s, err := openStore(b.TempDir(), logStore)
				must(b, err)
				defer s.Close()
				for i := uint64(1); b.Loop(); i++ {
					must(b, s.Logs.StoreLogs(makeEntries(i, i, 1, size)))
				}
			})
		}
	}
}
