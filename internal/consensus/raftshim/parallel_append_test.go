package raftshim

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// recordingPeer records the indexes of each append, and fails the first one with err.
type recordingPeer struct {
	Transport
	err error

	mu          sync.Mutex
	sentAppends []string
}

func (p *recordingPeer) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sentAppends = append(p.sentAppends, fmt.Sprint(req.PrevLogEntry, "+", len(req.Entries)))
	err := p.err
	res.Success, p.err = err == nil, nil
	return err
}

// G5: raft gets the response to an early append only for that same append. Entries that waitUntilSendable holds back
// are not sent early.
func TestTransport_SendsEarly(t *testing.T) {
	broken := errors.New("connection broke")
	for name, c := range map[string]struct {
		to       raft.ServerID
		accepted uint64 // the last index that the follower has accepted
		termsAgo uint64 // how many terms ago the follower accepted that index
		kind     raft.LogType
		resent   int // number of entries after index 10 that raft then sends
		err      error
		early    bool
		want     []string
	}{
		"once":                         {to: "a", accepted: 10, resent: 1, early: true, want: []string{"10+1"}},
		"with its failure":             {to: "a", accepted: 10, resent: 1, err: broken, early: true, want: []string{"10+1"}},
		"again within a longer append": {to: "a", accepted: 10, resent: 2, early: true, want: []string{"10+1", "10+2"}},
		"not to a lagging follower":    {to: "a", accepted: 9, resent: 1, want: []string{"10+1"}},
		"not after an earlier term":    {to: "a", accepted: 10, termsAgo: 1, resent: 1, want: []string{"10+1"}},
		"not to a non-voter":           {to: "n1", accepted: 10, resent: 1, want: []string{"10+1"}},
		"not a configuration change":   {to: "a", accepted: 10, kind: raft.LogConfiguration, resent: 1, want: []string{"10+1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				trans, remote := startLeader(t), &recordingPeer{err: c.err}
				defer func() { _ = trans.raft.Shutdown().Error() }()
				trans.Transport = remote
				term := trans.raft.CurrentTerm()
				entries := []*raft.Log{{Index: 11, Term: term, Type: c.kind}, {Index: 12, Term: term}}
				trans.recordAccepted(trans.follower(c.to, term-c.termsAgo), &raft.AppendEntriesRequest{Term: term - c.termsAgo, PrevLogEntry: c.accepted})
				trans.sendEarly(entries[:1])
				synctest.Wait()
				if (len(remote.sentAppends) > 0) != c.early {
					t.Errorf("sent %v before raft did", remote.sentAppends)
				}
				var res raft.AppendEntriesResponse
				err := trans.sendUnlessSentEarly(trans.follower(c.to, term), &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10, Entries: entries[:c.resent]}, &res)
				if !errors.Is(err, c.err) || res.Success != (c.err == nil) || !slices.Equal(remote.sentAppends, c.want) {
					t.Errorf("got %v, %v after %v, want %v after %v", res.Success, err, remote.sentAppends, c.err, c.want)
				}
			})
		})
	}
}

func TestTransport_SendsNothingEarlyAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trans, remote := startLeader(t), &recordingPeer{err: errors.New("it is down")}
		defer func() { _ = trans.raft.Shutdown().Error() }()
		trans.Transport = remote
		term := trans.raft.CurrentTerm()
		f, empty := trans.follower("a", term), &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10}
		trans.recordAccepted(f, empty)
		_ = trans.sendUnlessSentEarly(f, empty, &raft.AppendEntriesResponse{})
		trans.sendEarly([]*raft.Log{{Index: 11, Term: term}})
		synctest.Wait()
		if len(remote.sentAppends) != 1 {
			t.Errorf("sent %v, want only the append that failed", remote.sentAppends)
		}
	})
}

// slowPeer takes a second for each append.
type slowPeer struct{ Transport }

func (slowPeer) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	time.Sleep(time.Second)
	return nil
}

// An early append and an append without entries are never in flight together, whichever starts first. If they were and
// the follower's disk stalled, the heartbeat would have to open a new connection, and a distant leader would step down
// meanwhile.
func TestTransport_OneAppendAtATime(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			trans := startLeader(t)
			defer func() { _ = trans.raft.Shutdown().Error() }()
			trans.Transport = slowPeer{}
			term, began := trans.raft.CurrentTerm(), time.Now()
			f, empty := trans.follower("a", term), &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10}
			trans.recordAccepted(f, empty)
			sends := []func(){
				func() { trans.sendEarly([]*raft.Log{{Index: 11, Term: term}}) },
				func() { _ = trans.sendUnlessSentEarly(f, empty, &raft.AppendEntriesResponse{}) },
			}
			for _, i := range order {
				trans.goroutines.Go(sends[i])
				synctest.Wait()
			}
			trans.goroutines.Wait()
			if time.Since(began) != 2*time.Second {
				t.Errorf("order %v: both took %v, want one after the other", order, time.Since(began))
			}
		})
	}
}
