package leasetest

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/raftlease/raftlease/lease"
)

// pendingWatch is a Watch in flight and the events that it has reported so far.
type pendingWatch struct {
	cancel        context.CancelCauseFunc
	done          chan struct{}
	err           error // set before done is closed
	wantSnapshots int   // the expected number of snapshots; more mean that the watch fell behind

	mu     sync.Mutex
	events []lease.Event
}

// startWatch starts a Watch. The case does not end before it has returned.
func (e *env) startWatch(s lease.Store, prefix string, after uint64) *pendingWatch {
	e.Helper()
	ctx, cancel := context.WithCancelCause(context.Background())
	w := &pendingWatch{cancel: cancel, done: make(chan struct{})}
	if after == 0 {
		w.wantSnapshots = 1
	}
	go func() {
		defer close(w.done)
		w.err = s.(lease.Watcher).Watch(ctx, prefix, after, func(v lease.Event) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.events = append(w.events, v)
			return nil
		})
	}()
	e.Cleanup(func() { w.stop() })
	return w
}

// startSyncedWatch starts a Watch and waits until it has reported its snapshot.
func (e *env) startSyncedWatch(s lease.Store, prefix string) *pendingWatch {
	e.Helper()
	w := e.startWatch(s, prefix, 0)
	w.awaitEvent(e, "synced", isSynced)
	return w
}

func (w *pendingWatch) stop() error {
	w.cancel(errCanceledByTest)
	<-w.done
	return w.err
}

// eventsSoFar returns the events so far.
func (w *pendingWatch) eventsSoFar() []lease.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.events)
}

// awaitEvent waits for an event that satisfies match, and returns all events up to and including it. ok is false if
// the watch fell behind first and reported a new snapshot instead.
func (w *pendingWatch) awaitEvent(e *env, what string, match func(v lease.Event) bool) (upTo []lease.Event, ok bool) {
	e.Helper()
	behind, found := false, false
	defer func() {
		if !found && !behind {
			for _, v := range w.eventsSoFar() {
				e.Logf("received: %s", formatEvent(v))
			}
		}
	}()
	e.poll("event "+what, func() bool {
		snapshots := 0
		all := w.eventsSoFar()
		for i, v := range all {
			if match(v) {
				upTo, found = all[:i+1], true
				return true
			}
			if isSynced(v) {
				snapshots++
			}
			behind = snapshots > w.wantSnapshots
			if behind {
				return true
			}
		}
		select {
		case <-w.done:
			e.Fatalf("event %s: the watch ended: %v", what, w.err)
		default:
		}
		return false
	})
	return upTo, found
}

// retryIfWatchLags calls try until it returns true. try returns false if a watch fell behind, which can happen because
// a store keeps only a limited history and the concurrent cases make many changes. n is the number of the attempt.
func (e *env) retryIfWatchLags(try func(n int) (ok bool)) {
	e.Helper()
	e.retryUntilInTime("a watch that does not fall behind", try)
}

// formatEvent formats the relevant fields of an event.
func formatEvent(v lease.Event) string {
	r := v.Record
	return fmt.Sprintf("%d %s %q owner %q token %d data %q written by token %d", v.Index, v.Kind, r.Name, r.Owner, r.Token, quoteShort(string(r.Data)), r.DataToken)
}

// matchEvent returns a predicate that matches events of the given kind for the named lease.
func matchEvent(kind lease.EventKind, name string) func(lease.Event) bool {
	return func(v lease.Event) bool { return v.Kind == kind && v.Record.Name == name }
}

func isSynced(v lease.Event) bool { return v.Kind == lease.EventSynced }
