package granter

import (
	"bytes"
	"strings"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// Bounds of one page of List, behind which renewals may wait (G8). A record counts with its name, owner
// and data, and the largest has to fit.
const (
	maxPageRecords = 1024
	maxPageBytes   = 128 << 10
)

// maxWaitersTold bounds the answer to Waiters.
const maxWaitersTold = 4096

// read answers c by look, on a goroutine of its own: a page takes long, and renewals wait for the next round.
//
// That is linearizable: every change that was acknowledged before the
// call is applied here, those of this term because this leader acknowledged them
// after applying, earlier ones because the Epoch entry came after them; and the
// round proves that no later term had begun when it began. Each page of a list is
// so for itself.
func (g *Granter) read(c *call, look func(Request) (Answer, error)) {
	g.confirm(c, func() {
		c.settle() // no limit would count the work for a call that was cancelled (G8)
		g.wg.Go(func() { c.done(look(c.Request)) })
	})
}

func (g *Granter) get(r Request) (Answer, error) {
	index := g.machine.Index() // first: the record has everything up to it
	l, ok := g.machine.Get(r.Name)
	if !ok {
		return Answer{}, lease.ErrNotFound
	}
	return Answer{Records: []lease.Record{g.timed(Record(l))}, Index: index}, nil
}

func (g *Granter) list(r Request) (Answer, error) {
	a := Page(g.machine.Snapshot(), r)
	for i, r := range a.Records {
		a.Records[i] = g.timed(r)
	}
	return a, nil
}

// Page is the answer to List from a state, without the remaining times.
func Page(view *state.Snapshot, r Request) Answer {
	a := Answer{Index: view.Index()}
	size := 0
	among := r.Names
	if len(among) == 0 {
		among = []string{""}
	}
	for _, prefix := range among {
		if !strings.HasPrefix(prefix, r.Name) {
			if !strings.HasPrefix(r.Name, prefix) {
				continue
			}
			prefix = r.Name
		}
		for l := range view.After(prefix, r.After) {
			size += len(l.Name) + len(l.Owner) + len(l.Data)
			if len(a.Records) == maxPageRecords || size > maxPageBytes {
				a.More = true
				return a
			}
			a.Records = append(a.Records, Record(l))
		}
	}
	return a
}

// waiting tells who waits at this leader. After a change of leader they come back one by one.
func (g *Granter) waiting(r Request) (Answer, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.find(r.Name)
	if s == nil {
		return Answer{}, nil
	}
	var a Answer
	for _, w := range s.inLine(maxWaitersTold) {
		a.Waiting = append(a.Waiting, lease.Waiting{Owner: w.Owner, Waited: g.cfg.Clock() - w.arrived})
	}
	return a, nil
}

// inLine returns the first waiter of each owner, who may wait in several calls, in order and
// at most so many. Granter.mu is held.
func (s *slot) inLine(most int) (first []*call) {
	seen := map[string]bool{}
	for e := s.queue.all.Front(); e != nil && len(first) < most; e = e.Next() {
		if w := e.Value.(*call); !w.answered && !seen[w.Owner] {
			seen[w.Owner] = true
			first = append(first, w)
		}
	}
	return first
}

// timed returns r with the time that remains.
func (g *Granter) timed(r lease.Record) lease.Record {
	g.mu.Lock()
	defer g.mu.Unlock()
	r.Remaining = g.remaining(r.Name, r.Token)
	return r
}

// Record turns a lease of the state into a record, without the remaining time,
// which only a granter knows. The data is a copy: a caller who changes it must not
// make replicas differ.
func Record(l state.Lease) lease.Record {
	return lease.Record{Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Index: l.Revision, Data: bytes.Clone(l.Data), DataToken: l.DataToken}
}
