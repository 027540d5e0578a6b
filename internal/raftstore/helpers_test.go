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

// memory is a Disk in memory, whose writes can fail or hang.
type memory struct {
	mu      sync.Mutex
	records Records
	files   map[string][]byte
	wrote   []string // keys, and "n bytes" of a file

	lock   string
	before func(what string) error // called before something is written
}

func (*memory) String() string { return "memory" }

func (m *memory) Open(fresh Records) (Volume, Records, error) {
	if m.records == nil {
		m.records, m.files = maps.Clone(fresh), map[string][]byte{}
	}
	return m, maps.Clone(m.records), nil
}

func (m *memory) write(what string) error {
	if m.before != nil {
		if err := m.before(what); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wrote = append(m.wrote, what)
	return nil
}

func (m *memory) Write(r Records) error {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if err := m.write(key); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(m.records, r)
	maps.DeleteFunc(m.records, func(_ string, v []byte) bool { return v == nil })
	return nil
}

func (m *memory) Append(file string, data []byte) error {
	if err := m.write(fmt.Sprintf("%d bytes", len(data))); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[file] = append(m.files[file], data...)
	return nil
}

func (m *memory) Files() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files)), nil
}

func (m *memory) Read(file string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.files[file]; !ok {
		return nil, os.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(m.files[file])), nil
}

func (m *memory) Remove(file string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, file)
	return nil
}

func (m *memory) Lock() string { return m.lock }
func (m *memory) Check() error { return nil }
func (m *memory) Close() error { return nil }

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

// refused checks that Open refuses d with a text that says these things.
func refused(t testing.TB, d Disk, says ...string) {
	t.Helper()
	s, err := Open(d, Options{Node: "n1"})
	if err == nil {
		mustClose(t, s)
		t.Fatalf("open %s: got nil, want an error that says %q", d, says)
	}
	for _, part := range append(says, d.String()) {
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

// span checks which entries a log has.
func span(t testing.TB, l raft.LogStore, first, last uint64) {
	t.Helper()
	f, err := l.FirstIndex()
	to, err2 := l.LastIndex()
	if err != nil || err2 != nil || f != first || to != last {
		t.Errorf("log: got %d to %d (%v, %v), want %d to %d", f, to, err, err2, first, last)
	}
}
