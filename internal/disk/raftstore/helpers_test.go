package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

var errIO = errors.New("input/output error")

// memoryDisk is a Disk in memory, whose writes can fail or hang.
type memoryDisk struct {
	mu       sync.Mutex
	records  Records
	files    map[string][]byte
	writeLog []string // one element per write: the record's key, or "N bytes" for an append to a file

	lock        string
	beforeWrite func(what string) error
}

func (*memoryDisk) String() string { return "memory" }

func (m *memoryDisk) Open(fresh Records) (Volume, Records, error) {
	if m.records == nil {
		m.records, m.files = maps.Clone(fresh), map[string][]byte{}
	}
	return m, maps.Clone(m.records), nil
}

func (m *memoryDisk) recordWrite(what string) error {
	if m.beforeWrite != nil {
		if err := m.beforeWrite(what); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeLog = append(m.writeLog, what)
	return nil
}

func (m *memoryDisk) Write(r Records) error {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if err := m.recordWrite(key); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(m.records, r)
	maps.DeleteFunc(m.records, func(_ string, v []byte) bool { return v == nil })
	return nil
}

func (m *memoryDisk) Append(file string, data []byte) error {
	if err := m.recordWrite(fmt.Sprintf("%d bytes", len(data))); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[file] = append(m.files[file], data...)
	return nil
}

func (m *memoryDisk) Files() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files)), nil
}

func (m *memoryDisk) Read(file string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.files[file]; !ok {
		return nil, os.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(m.files[file])), nil
}

func (m *memoryDisk) Remove(file string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, file)
	return nil
}

func (m *memoryDisk) Lock() string { return m.lock }
func (m *memoryDisk) Check() error { return nil }
func (m *memoryDisk) Close() error { return nil }

func mustOpen(t testing.TB, d Disk, o Options) *Store {
	t.Helper()
	if o.Node == "" {
		o.Node = "n1"
	}
	s, err := Open(d, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func mustClose(t testing.TB, c io.Closer) {
	t.Helper()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// checkOpenFails checks that Open refuses d with an error that contains all the given texts.
func checkOpenFails(t testing.TB, d Disk, wantTexts ...string) {
	t.Helper()
	s, err := Open(d, Options{Node: "n1"})
	if err == nil {
		mustClose(t, s)
		t.Fatalf("open %s: got nil, want an error that says %q", d, wantTexts)
	}
	for _, part := range append(wantTexts, d.String()) {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("error: got %q, want %q in it", err, part)
		}
	}
}

func entry(index uint64) *raft.Log { return &raft.Log{Index: index, Term: 1, Data: []byte("x")} }

func entries(from, to uint64) []*raft.Log {
	var all []*raft.Log
	for i := from; i <= to; i++ {
		all = append(all, entry(i))
	}
	return all
}

// checkLogRange checks the first and last index of a log.
func checkLogRange(t testing.TB, l raft.LogStore, first, last uint64) {
	t.Helper()
	f, err := l.FirstIndex()
	to, err2 := l.LastIndex()
	if err != nil || err2 != nil || f != first || to != last {
		t.Errorf("log: got %d to %d (%v, %v), want %d to %d", f, to, err, err2, first, last)
	}
}
