package raftshim

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// changingHost is a Host whose test signals each change.
type changingHost struct {
	stubHost
	changes chan struct{}
}

func (h changingHost) Change() <-chan struct{} { return h.changes }

func TestTransport_ForgetsRemovedServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, host := startLeader(t), changingHost{changes: make(chan struct{})}
		defer func() { _ = trans.raft.Shutdown().Error() }()
		trans.cfg.Host = host
		trans.goroutines.Go(trans.forgetRemovedServers)
		defer trans.stopAndWait()
		if err := trans.raft.AddNonvoter("n2", "n2", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		term := trans.raft.CurrentTerm()
		for _, id := range []raft.ServerID{"n1", "n2"} {
			trans.follower(id, term).appendDuration.Store(new(time.Second))
		}

		if err := trans.raft.RemoveServer("n1", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		host.changes <- struct{}{}
		synctest.Wait()
		trans.follower("n1", term) // as for raft's last append
		if kept := slices.Sorted(maps.Keys(trans.followers)); !slices.Equal(kept, []raft.ServerID{"n2"}) {
			t.Errorf("the transport keeps the state of %v, want only n2", kept)
		}

		trans.follower("n2", term+1)
		if took, ok := (&Server{trans}).LastAppendDuration("n2"); !ok || took != time.Second {
			t.Errorf("in the next term, the last append to n2 took %v, %t; want 1s", took, ok)
		}
	})
}
