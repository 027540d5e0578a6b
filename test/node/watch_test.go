package node

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// A replacement cluster starts a new log. A watch that resumes from an index of the old cluster must get the current
// state at once, instead of waiting until the new log reaches that index.
func TestNode_WatchFromBeyondTheLog(t *testing.T) {
	n := nodetest.OpenOne(t, lease.Limits{})
	nodetest.Acquire(t, n, "job", "owner")
	enough := errors.New("enough")
	err := n.Watch(nodetest.Context(t), "", 50_000, func(e lease.Event) error {
		if e.Kind != lease.EventState || e.Record.Name != "job" {
			t.Errorf("got %+v, want the present state", e)
		}
		return enough
	})
	if err != enough {
		t.Errorf("got %v, want the current state", err)
	}
}

// The node keeps its events with the data of the state itself, which a watcher must not reach.
func TestNode_WatcherMayModifyItsEvents(t *testing.T) {
	n := nodetest.OpenOne(t, lease.Limits{})
	g := nodetest.Acquire(t, n, "job", "owner")
	put := func() error { return n.Put(t.Context(), g, []byte("data")) }
	if err := put(); err != nil {
		t.Fatal(err)
	}
	enough := errors.New("enough")
	err := n.Watch(t.Context(), "", 0, func(e lease.Event) error {
		clear(e.Record.Data)
		if r, err := n.Get(t.Context(), "job"); err != nil || string(r.Data) != "data" {
			t.Errorf("after the event %v, the data is %q, with error %v", e.Kind, r.Data, err)
		}
		switch e.Kind {
		case lease.EventSynced:
			return put()
		case lease.EventData:
			return enough
		}
		return nil
	})
	if !errors.Is(err, enough) {
		t.Error(err)
	}
}
