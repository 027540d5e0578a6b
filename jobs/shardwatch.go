package jobs

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/lease"
)

// shardWatch is the lease.Watcher of a runner's sharded jobs. It serves them from the runner's one watch, and has only what
// lease.Spread needs: the grants of shards and replicas, from a snapshot on.
type shardWatch struct {
	store lease.Watcher

	mu          sync.Mutex                         // also held during the calls to subscribers, which do not block
	prefix      string                             // that of the runner's watch
	synced      bool                               // held is complete
	denied      bool                               // the access rules refuse a watch on prefix
	held        map[string]map[string]lease.Record // by job prefix and lease name
	subscribers map[string]*subscriber             // by job prefix; a job calls lease.Spread once at a time
}

type subscriber struct {
	deliver func(lease.Event) error // that of lease.Spread, which always returns nil
	failed  chan error
}

// Watch implements lease.Watcher for the prefix of one job.
func (w *shardWatch) Watch(ctx context.Context, prefix string, after uint64, deliver func(lease.Event) error) error {
	s := &subscriber{deliver, make(chan error, 1)}
	w.mu.Lock()
	if w.denied { // the rules may still allow the job's own prefix
		w.mu.Unlock()
		return w.store.Watch(ctx, prefix, after, deliver)
	}
	w.subscribers[prefix] = s
	w.sendSnapshot(prefix, s)
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.subscribers, prefix)
	}()
	select {
	case err := <-s.failed:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// sendSnapshot gives s the leases of its job, if the runner's watch has them all. The caller holds w.mu.
func (w *shardWatch) sendSnapshot(prefix string, s *subscriber) {
	if !w.synced || !strings.HasPrefix(prefix, w.prefix) {
		return
	}
	for _, r := range w.held[prefix] {
		_ = s.deliver(lease.Event{Kind: lease.EventState, Record: r})
	}
	_ = s.deliver(lease.Event{Kind: lease.EventSynced})
}

// begin notes that the runner starts a watch on prefix.
func (w *shardWatch) begin(prefix string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.prefix, w.synced, w.held = prefix, false, map[string]map[string]lease.Record{}
}

// handle takes an event of the runner's watch.
func (w *shardWatch) handle(e lease.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case e.Kind == lease.EventState && w.synced: // a new snapshot begins
		w.synced = false
		clear(w.held)
	case e.Kind == lease.EventSynced:
		if w.synced { // the snapshot is empty
			clear(w.held)
		}
		w.synced, w.denied = true, false
		for prefix, s := range w.subscribers {
			w.sendSnapshot(prefix, s)
		}
	}
	name := e.Record.Name
	prefix := shardedJobPrefix(name)
	switch {
	case prefix == "" || e.Kind == lease.EventData || e.Kind == lease.EventExtended:
		return
	case e.Kind == lease.EventGranted || (e.Kind == lease.EventState && e.Record.Held()):
		if w.held[prefix] == nil {
			w.held[prefix] = map[string]lease.Record{}
		}
		e.Record.Data = nil
		w.held[prefix][name] = e.Record
	default:
		delete(w.held[prefix], name)
		if len(w.held[prefix]) == 0 {
			delete(w.held, prefix)
		}
	}
	if s := w.subscribers[prefix]; s != nil && w.synced && strings.HasPrefix(prefix, w.prefix) {
		_ = s.deliver(e)
	}
}

// shardedJobPrefix returns the prefix of the job that a shard or a presence lease belongs to, and "" for any other lease.
func shardedJobPrefix(name string) string {
	if job, ok := leasename.ParseShard(name); ok {
		return job + "/"
	}
	if p, ok := leasename.ParsePresence(name); ok {
		return p.Job + "/"
	}
	return ""
}

// fail ends the subscribers' watches, because the runner's has ended with err.
func (w *shardWatch) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.synced, w.denied = false, errors.Is(err, lease.ErrDenied)
	for _, s := range w.subscribers {
		select {
		case s.failed <- err:
		default:
		}
	}
}
