package raftshim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// withIdleFollower calls f with the transport of a leader whose follower has acknowledged the commit index 10. f also
// receives the function send, which sends an append with the given number of entries after index 10, and reports
// whether raft saw a success.
func withIdleFollower(t *testing.T, f func(trans *raftTransport, remote *recordingPeer, send func(entries int) bool)) {
	synctest.Test(t, func(t *testing.T) {
		trans, remote := startLeader(t), &recordingPeer{}
		defer func() { _ = trans.raft.Shutdown().Error() }()
		trans.Transport = remote
		term := trans.raft.CurrentTerm()
		send := func(entries int) bool {
			req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10, LeaderCommitIndex: 10}
			for i := range uint64(entries) {
				req.Entries = append(req.Entries, &raft.Log{Index: 11 + i, Term: term})
			}
			var res raft.AppendEntriesResponse
			return trans.AppendEntries("a", "a", req, &res) == nil && res.Success
		}
		send(0)
		remote.sentAppends = nil
		f(trans, remote, send)
	})
}

// G5, rule 20: raft counts the entries of a successful append as stored, so the follower must have seen them.
func TestTransport_SkipsOnlyAppendsWithoutEntries(t *testing.T) {
	for entries, want := range [][]string{nil, {"10+1"}} {
		withIdleFollower(t, func(trans *raftTransport, remote *recordingPeer, send func(int) bool) {
			time.AfterFunc(time.Second, func() { trans.releaseIdleAppends(12) })
			if !send(entries) || !slices.Equal(remote.sentAppends, want) {
				t.Errorf("%d entries: sent %v, want a success after %v", entries, remote.sentAppends, want)
			}
			time.Sleep(time.Second)
		})
	}
}

// G9, rule 34: a new entry releases the held append, even if the replication of an ended term has woken up meanwhile.
func TestTransport_EndedTermDelaysNoEntry(t *testing.T) {
	withIdleFollower(t, func(trans *raftTransport, _ *recordingPeer, send func(int) bool) {
		began := time.Now()
		time.AfterFunc(time.Second, func() {
			trans.follower("a", trans.raft.CurrentTerm()-1)
			trans.releaseIdleAppends(12)
		})
		if !send(0) || time.Since(began) != time.Second {
			t.Errorf("the held append returned after %v, want a success after 1s", time.Since(began))
		}
	})
}

func TestTransport_RepeatsTheCommitIndexRarely(t *testing.T) {
	withIdleFollower(t, func(_ *raftTransport, remote *recordingPeer, send func(int) bool) {
		began := time.Now()
		if !send(0) || len(remote.sentAppends) != 1 || time.Since(began) < maxIdleHold-time.Second || time.Since(began) > maxIdleHold {
			t.Errorf("sent %v after %v, want one append after about %v", remote.sentAppends, time.Since(began), maxIdleHold)
		}
	})
}

func TestTransport_ResendsTheCommitIndexToARestartedFollower(t *testing.T) {
	withIdleFollower(t, func(trans *raftTransport, remote *recordingPeer, send func(int) bool) {
		began := time.Now()
		time.AfterFunc(time.Second, func() { trans.resendCommitIndex(trans.follower("a", trans.raft.CurrentTerm())) })
		if !send(0) || len(remote.sentAppends) != 1 || time.Since(began) != time.Second {
			t.Errorf("sent %v after %v, want one append after 1s", remote.sentAppends, time.Since(began))
		}
	})
}
