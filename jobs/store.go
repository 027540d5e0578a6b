package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// Store is the interface that package jobs requires of a lease store. *raftlease.Node, *client.Client,
// *sqlstore.Store and *memstore.Store implement it.
type Store interface {
	lease.Store
	lease.Inspector
	lease.DataStore
}

// getLease reads a lease. One that is free and has no data yields the zero record.
func getLease(ctx context.Context, store Store, name string) (lease.Record, error) {
	r, err := store.Get(ctx, name)
	if errors.Is(err, lease.ErrNotFound) {
		return lease.Record{}, nil
	}
	return r, err
}

// readRecord reads the record of a job. Its Kind is empty if there is none.
func readRecord(ctx context.Context, store Store, name string) (*jobrecord.Record, error) {
	companion, err := getLease(ctx, store, name+jobrecord.Suffix)
	if err != nil {
		return nil, err
	}
	return jobrecord.Decode(companion.Data)
}

// decoder is jobrecord.Decode or feed.decode.
type decoder func(data []byte) (*jobrecord.Record, error)

// updateRecord applies change to the record of a job atomically, and returns the data that the record has then. It reads
// and writes the record under one grant of the companion lease, and the store rejects the write if that grant has ended.
// It calls change at most once, and writes nothing if change returns an error or changes nothing. The error is
// errOtherWriter if the companion lease is held.
func updateRecord(ctx context.Context, store Store, name string, ttl time.Duration, decode decoder, change func(*jobrecord.Record) error) (data []byte, err error) {
	locked := false
	err = withLease(ctx, store, name+jobrecord.Suffix, ttl, func(ctx context.Context, g lease.Grant) error {
		locked = true
		companion, err := store.Get(ctx, g.Name)
		if err != nil {
			return err
		}
		record, err := decode(companion.Data)
		if err != nil {
			return err
		}
		record = record.Clone()
		if err := change(record); err != nil {
			return err
		}
		data, err = putRecord(ctx, store, g, record, companion.Data)
		return err
	})
	if !locked && errors.Is(err, lease.ErrHeld) {
		err = errOtherWriter
	}
	return data, err
}

var errOtherWriter = fmt.Errorf("wait for another writer of the record: %w", lease.ErrUnavailable)

// awaitOtherWriters calls update until it returns something other than errOtherWriter, or ctx ends.
func awaitOtherWriters(ctx context.Context, update func() error) error {
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		err := update()
		if !errors.Is(err, errOtherWriter) {
			return err
		}
		if !wait.Sleep(ctx, pause+rand.N(pause)) {
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// withLease calls f while holding the named lease, or returns lease.ErrHeld if another owner holds it. It hides the
// store's lease.Drainer methods from lease.Run, because a run must be able to record its outcome while its node closes.
func withLease(ctx context.Context, store Store, name string, ttl time.Duration, f func(context.Context, lease.Grant) error) error {
	job := lease.Job{
		Name: name, TTL: ttl, NoWait: true, ReleaseTimeout: shutdownGrace,
		RecordFailuresOnly: true, Logger: slog.New(slog.DiscardHandler),
	}
	var result error
	called := false
	err := lease.Run(ctx, struct{ lease.Store }{store}, job, func(ctx context.Context, g lease.Grant) error {
		called, result = true, f(ctx, g)
		return nil // the history of the lease must not show a failed job
	})
	if called {
		return result
	}
	return err
}
