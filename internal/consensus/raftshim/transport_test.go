package raftshim

import (
	"testing"
	"testing/synctest"
)

// A snapshot that has stalled must not block raft once its sender has started another.
func TestTransport_AbortsASupersededSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := startFollower(t, noopFSM{})
		defer leader.sendStalledSnapshot().Close()
		accepted := false
		go func() { accepted = leader.sendSnapshot(3, 30)() }()
		synctest.Wait()
		if !accepted {
			t.Error("the second snapshot waits for the first")
		}
	})
}

// G9: a follower whose leader has failed in the middle of a snapshot votes without waiting for the rest.
func TestTransport_ElectionAbortsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader := startFollower(t, noopFSM{})
		defer leader.sendStalledSnapshot().Close()
		granted := false
		go func() { granted = leader.requestVote("c", 4)() }()
		synctest.Wait()
		if !granted {
			t.Error("the vote waits for the snapshot")
		}
	})
}
