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

// notingPeer notes the indexes in each append, and answers the first with err.
type notingPeer struct {
	Transport
	err error

	mu   sync.Mutex
	sent []string
}

func (p *notingPeer) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = append(p.sent, fmt.Sprint(req.PrevLogEntry, "+", len(req.Entries)))
	err := p.err
	res.Success, p.err = err == nil, nil
	return err
}

// G5: raft gets the answer to an early append only for just that append. What untilDue holds back does not go early.
func TestTransport_SendsEarly(t *testing.T) {
	broken := errors.New("connection broke")
	for name, c := range map[string]struct {
		to      raft.ServerID
		has     uint64 // the index that it has accepted last
		earlier uint64 // by so many terms
		kind    raft.LogType
		then    int // entries that raft sends, behind 10
		err     error
		early   bool
		want    []string
	}{
		"once":                           {to: "a", has: 10, then: 1, early: true, want: []string{"10+1"}},
		"with its failure":               {to: "a", has: 10, then: 1, err: broken, early: true, want: []string{"10+1"}},
		"again within a longer append":   {to: "a", has: 10, then: 2, early: true, want: []string{"10+1", "10+2"}},
		"not to one that is behind":      {to: "a", has: 9, then: 1, want: []string{"10+1"}},
		"not after an earlier term":      {to: "a", has: 10, earlier: 1, then: 1, want: []string{"10+1"}},
		"not to a server without a vote": {to: "n1", has: 10, then: 1, want: []string{"10+1"}},
		"not a change of the members":    {to: "a", has: 10, kind: raft.LogConfiguration, then: 1, want: []string{"10+1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, far := leads(t), &notingPeer{err: c.err}
				defer func() { _ = r.raft.Shutdown().Error() }()
				r.Transport = far
				trans, term := r, r.raft.CurrentTerm()
				entries := []*raft.Log{{Index: 11, Term: term, Type: c.kind}, {Index: 12, Term: term}}
				trans.accepted(trans.peer(c.to, term-c.earlier), &raft.AppendEntriesRequest{Term: term - c.earlier, PrevLogEntry: c.has})
				trans.sendEarly(entries[:1])
				if synctest.Wait(); (len(far.sent) > 0) != c.early {
					t.Errorf("sent %v before raft did", far.sent)
				}
				var res raft.AppendEntriesResponse
				err := trans.sendOnce(trans.peer(c.to, term), &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10, Entries: entries[:c.then]}, &res)
				if !errors.Is(err, c.err) || res.Success != (c.err == nil) || !slices.Equal(far.sent, c.want) {
					t.Errorf("got %v, %v after %v, want %v after %v", res.Success, err, far.sent, c.err, c.want)
				}
			})
		})
	}
}

func TestTransport_SendsNothingEarlyAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, far := leads(t), &notingPeer{err: errors.New("it is down")}
		defer func() { _ = r.raft.Shutdown().Error() }()
		r.Transport = far
		trans, term := r, r.raft.CurrentTerm()
		f, empty := trans.peer("a", term), &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10}
		trans.accepted(f, empty)
		_ = trans.sendOnce(f, empty, &raft.AppendEntriesResponse{})
		trans.sendEarly([]*raft.Log{{Index: 11, Term: term}})
		if synctest.Wait(); len(far.sent) != 1 {
			t.Errorf("sent %v, want only the append that failed", far.sent)
		}
	})
}

// slowPeer takes a second for each append.
type slowPeer struct{ Transport }

func (slowPeer) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	time.Sleep(time.Second)
	return nil
}

// An early append and an empty one do not run side by side, whichever comes first: with a stalled disk there,
// the heartbeat would have to dial, and a distant leader would step down meanwhile.
func TestTransport_OneAppendAtATime(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			r := leads(t)
			defer func() { _ = r.raft.Shutdown().Error() }()
			r.Transport = slowPeer{}
			trans, term, began := r, r.raft.CurrentTerm(), time.Now()
			f, empty := trans.peer("a", term), &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 10}
			trans.accepted(f, empty)
			sends := []func(){
				func() { trans.sendEarly([]*raft.Log{{Index: 11, Term: term}}) },
				func() { _ = trans.sendOnce(f, empty, &raft.AppendEntriesResponse{}) },
			}
			for _, i := range order {
				trans.work.Go(sends[i])
				synctest.Wait()
			}
			if trans.work.Wait(); time.Since(began) != 2*time.Second {
				t.Errorf("order %v: both took %v, want one after the other", order, time.Since(began))
			}
		})
	}
}
