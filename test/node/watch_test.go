package node

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
)

// The log of a cluster that follows a lost one begins anew, and whoever kept an index would hear
// nothing until it has as many entries.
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
		t.Errorf("got %v, want what is there", err)
	}
}
