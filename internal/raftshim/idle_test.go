package raftshim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// settledPeer calls f with the transport of a leader whose follower has acknowledged the commit index 10.
// send sends it an append with so many entries behind that index, and reports whether raft saw a success.
func settledPeer(t *testing.T, f func(trans *raftTransport, far *notingPeer, send func(entries int) bool)) {
	synctest.Test(t, func(t *testing.T) {
		r, far := leads(t), &notingPeer{}
		defer func() { _ = r.raft.Shutdown().Error() }()
		r.Transport = far
		trans, term := r, r.raft.CurrentTerm()
		send := func(entries int) bool {
			req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10, LeaderCommitIndex: 10}
			for i := range uint64(entries) {
				req.Entries = append(req.Entries, &raft.Log{Index: 11 + i, Term: term})
			}
			var res raft.AppendEntriesResponse
			return trans.AppendEntries("a", "a", req, &res) == nil && res.Success
		}
		send(0)
		far.sent = nil
		f(trans, far, send)
	})
}

// G5, rule 20: raft counts the entries of a successful append as stored, so the follower must have seen them.
func TestTransport_SkipsOnlyAppendsWithoutEntries(t *testing.T) {
	for entries, want := range [][]string{nil, {"10+1"}} {
		settledPeer(t, func(trans *raftTransport, far *notingPeer, send func(int) bool) {
			time.AfterFunc(time.Second, func() { trans.wakeAll(12) })
			if !send(entries) || !slices.Equal(far.sent, want) {
				t.Errorf("%d entries: sent %v, want a success after %v", entries, far.sent, want)
			}
			time.Sleep(time.Second)
		})
	}
}

func TestTransport_RepeatsTheCommitIndexRarely(t *testing.T) {
	settledPeer(t, func(_ *raftTransport, far *notingPeer, send func(int) bool) {
		began := time.Now()
		if !send(0) || len(far.sent) != 1 || time.Since(began) < maxHold-time.Second || time.Since(began) > maxHold {
			t.Errorf("sent %v after %v, want one append after about %v", far.sent, time.Since(began), maxHold)
		}
	})
}

func TestTransport_ResendsTheCommitIndexToARestartedFollower(t *testing.T) {
	settledPeer(t, func(trans *raftTransport, far *notingPeer, send func(int) bool) {
		began := time.Now()
		time.AfterFunc(time.Second, func() { trans.resendCommitIndex(trans.peer("a", trans.raft.CurrentTerm())) })
		if !send(0) || len(far.sent) != 1 || time.Since(began) != time.Second {
			t.Errorf("sent %v after %v, want one append after 1s", far.sent, time.Since(began))
		}
	})
}
