package node

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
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
