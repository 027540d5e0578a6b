package memstore

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// Get returns the record of a lease. See [lease.Inspector].
func (s *Store) Get(ctx context.Context, name string) (lease.Record, error) {
	if err := lease.CheckName(name); err != nil {
		return lease.Record{}, err
	}
	now, err := s.beginCall(ctx)
	if err != nil {
		return lease.Record{}, fmt.Errorf("get lease %q: %w", name, err)
	}
	defer s.endCall(now)
	r := s.records[name]
	if r == nil {
		return lease.Record{}, fmt.Errorf("get lease %q: %w", name, lease.ErrNotFound)
	}
	return cloneRecord(r.toRecord(now)), nil
}

// List returns the records of the leases whose names start with prefix. See [lease.Inspector].
func (s *Store) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	if err := lease.CheckPrefix(prefix); err != nil {
		return nil, err
	}
	now, err := s.beginCall(ctx)
	if err != nil {
		return nil, fmt.Errorf("list leases: %w", err)
	}
	defer s.endCall(now)
	return s.list(prefix, now), nil
}

// list returns the records whose names start with prefix, sorted by name.
func (s *Store) list(prefix string, now time.Duration) []lease.Record {
	out := []lease.Record{}
	for _, name := range slices.Sorted(maps.Keys(s.records)) {
		if strings.HasPrefix(name, prefix) {
			out = append(out, cloneRecord(s.records[name].toRecord(now)))
		}
	}
	return out
}

// cloneRecord returns r with a copy of its data, which the caller may modify.
func cloneRecord(r lease.Record) lease.Record {
	r.Data = bytes.Clone(r.Data)
	return r
}
