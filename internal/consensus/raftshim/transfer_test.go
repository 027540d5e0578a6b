package raftshim

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// unresponsiveTarget is a transfer target that accepts appends and TimeoutNow, but never starts its election.
type unresponsiveTarget struct {
	*recordingPeer
	timeoutNowCount atomic.Int32
}

func (u *unresponsiveTarget) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	u.timeoutNowCount.Add(1)
	return nil
}

// G9, upstream issue 696: a transfer pauses proposals only for a limited time, and leaves the leader able to commit.
func TestServer_FailedTransferResumesProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, target := startLeader(t), &unresponsiveTarget{recordingPeer: &recordingPeer{}}
		defer func() { _ = trans.raft.Shutdown().Error() }()
		trans.Transport, trans.cfg.Logger = target, hclog.NewNullLogger()
		s, term, began := &Server{trans}, trans.raft.CurrentTerm(), time.Now()
		time.AfterFunc(time.Millisecond, func() { _ = appendEntry(trans, "n1", term, &raft.Log{Index: trans.raft.LastIndex(), Term: term}) })
		time.AfterFunc(time.Second, func() {
			if s.BeginProposal() {
				t.Error("an entry may be proposed during the transfer")
			}
			if err := s.TransferLeadership(t.Context(), term, []string{"n1"}); !errors.Is(err, ErrTransferNotStarted) {
				t.Errorf("a second transfer returned %v, want %v", err, ErrTransferNotStarted)
			}
		})
		err := s.TransferLeadership(t.Context(), term, []string{"n1"})
		if took := time.Since(began); !errors.Is(err, ErrTransferUnconfirmed) || took > catchUpTimeout+targetElectionTimeout {
			t.Errorf("got %v after %v, want %v after about %v", err, took, ErrTransferUnconfirmed, targetElectionTimeout)
		}
		if n := target.timeoutNowCount.Load(); n != 1 {
			t.Errorf("sent TimeoutNow %d times, want once", n)
		}
		if !s.BeginProposal() {
			t.Fatal("proposals are still paused")
		}
		if err := trans.raft.Apply(nil, 0).Error(); err != nil {
			t.Errorf("apply after the transfer: %v", err)
		}
	})
}
