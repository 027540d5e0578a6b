package jobmodel

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// link is one process's environment: its connection to the store, its clock and its log handler. It injects faults, and
// records each version of the job record that passes through it. No stored version is missed, because every write is
// preceded by a read.
type link struct {
	fastpath.Offer
	store jobs.Store
	world *world // nil if the link only injects faults

	dead, cut, lossy atomic.Bool
	callsUntilDeath  atomic.Int64 // the number of calls until the process dies; 0 for never
	callCount        atomic.Int64
	clockSkew        atomic.Int64

	watches, mostWatches atomic.Int64 // the open watches, now and at most
}

// recordVersion is one version of the job record.
type recordVersion struct {
	data       []byte
	stored     bool      // a read has returned this version, so the store accepted it
	writerTime time.Time // the time of the write on the writer's clock
}

type logLine struct {
	outcome            string
	token              uint64
	scheduled, through time.Time
}

func (l *link) now() time.Time { return time.Now().Add(time.Duration(l.clockSkew.Load())) }

// callWithFaults makes a call unless a fault prevents it, and may drop its response.
func callWithFaults[T any](l *link, call func() (T, error)) (result T, err error) {
	time.Sleep(time.Millisecond)
	if l.dead.Load() || l.cut.Load() {
		return result, lease.ErrUnavailable
	}
	response, err := call()
	if l.callsUntilDeath.Load() > 0 && l.callsUntilDeath.Add(-1) == 0 {
		l.dead.Store(true)
	}
	if l.dead.Load() || (l.lossy.Load() && l.callCount.Add(1)%7 == 0) {
		return result, lease.ErrUnknownOutcome
	}
	return response, err
}

func (l *link) Guarantee() lease.Guarantee { return l.store.Guarantee() }

func (l *link) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return callWithFaults(l, func() (lease.Grant, error) { return l.store.Acquire(ctx, name, owner, ttl) })
}

func (l *link) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	return callWithFaults(l, func() (lease.Grant, error) { return l.store.Renew(ctx, g, ttl) })
}

func (l *link) Release(ctx context.Context, g lease.Grant) error {
	_, err := callWithFaults(l, func() (any, error) { return nil, l.store.Release(ctx, g) })
	return err
}

func (l *link) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	return callWithFaults(l, func() ([]lease.Record, error) { return l.store.List(ctx, prefix) })
}

func (l *link) Get(ctx context.Context, name string) (lease.Record, error) {
	return callWithFaults(l, func() (lease.Record, error) {
		r, err := l.store.Get(ctx, name)
		l.noteRead(name, r.Data)
		return r, err
	})
}

func (l *link) Put(ctx context.Context, g lease.Grant, data []byte) error {
	_, err := callWithFaults(l, func() (any, error) {
		l.noteWrite(g.Name, data)
		return nil, l.store.Put(ctx, g, data)
	})
	return err
}

func (l *link) noteWrite(name string, data []byte) {
	if w := l.world; w != nil && name == jobName+jobrecord.Suffix {
		w.withLock(func() { w.versions = append(w.versions, &recordVersion{data: data, writerTime: l.now()}) })
	}
}

func (l *link) noteRead(name string, data []byte) {
	if w := l.world; w != nil && name == jobName+jobrecord.Suffix {
		w.withLock(func() {
			for _, v := range slices.Backward(w.versions) {
				if bytes.Equal(v.data, data) {
					v.stored = true
					return
				}
			}
		})
	}
}

// asStore returns l with the watch or the conditional writes of its store.
func (l *link) asStore() jobs.Store {
	if watcher, ok := l.store.(lease.Watcher); ok {
		return watchingLink{l, watcher}
	}
	if table := rowdata.For(l.store); table != nil {
		l.Offer = fastpath.NewOffer(l, tableLink{table, l})
	}
	return l
}

type tableLink struct {
	rowdata.Table
	link *link
}

func (t tableLink) TryUpdate(ctx context.Context, name string, ttl time.Duration, change func([]byte) ([]byte, error)) (bool, error) {
	return callWithFaults(t.link, func() (bool, error) {
		return t.Table.TryUpdate(ctx, name, ttl, func(previous []byte) ([]byte, error) {
			t.link.noteRead(name, previous)
			data, err := change(previous)
			if t.link.dead.Load() {
				return nil, lease.ErrUnavailable
			}
			if err == nil && !bytes.Equal(data, previous) {
				t.link.noteWrite(name, data)
			}
			return data, err
		})
	})
}

func (t tableLink) ListNamed(ctx context.Context, names []string) ([]rowdata.Row, error) {
	return callWithFaults(t.link, func() ([]rowdata.Row, error) {
		rows, err := t.Table.ListNamed(ctx, names)
		for _, r := range rows {
			t.link.noteRead(r.Name, r.Data)
		}
		return rows, err
	})
}

type watchingLink struct {
	*link
	watcher lease.Watcher
}

func (l watchingLink) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	l.mostWatches.Store(max(l.mostWatches.Load(), l.watches.Add(1)))
	defer l.watches.Add(-1)
	return l.watcher.Watch(ctx, prefix, after, func(e lease.Event) error {
		if l.dead.Load() || l.cut.Load() {
			return lease.ErrUnavailable
		}
		return fn(e)
	})
}

func (l *link) Enabled(context.Context, slog.Level) bool { return !l.dead.Load() }
func (l *link) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l *link) WithGroup(string) slog.Handler            { return l }

// Handle collects the log lines about outcomes.
func (l *link) Handle(_ context.Context, r slog.Record) error {
	outcome, ok := strings.CutPrefix(r.Message, "run ")
	if !ok || outcome == jobs.OutcomeSucceeded {
		return nil
	}
	line := logLine{outcome: outcome}
	for a := range r.Attrs {
		switch a.Key {
		case "job":
			if a.Value.String() != jobName {
				return nil
			}
		case "token":
			line.token = a.Value.Uint64()
		case "scheduled":
			line.scheduled = a.Value.Time()
		case "through":
			line.through = a.Value.Time()
		}
	}
	l.world.withLock(func() { l.world.logLines = append(l.world.logLines, line) })
	return nil
}
