package granter

import (
	"container/list"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/state"
)

// command is the Acquire of c.
func (c *call) command() state.Command {
	cmd := state.Command{Kind: state.KindAcquire, Name: c.Name, Owner: c.Owner, TTL: c.TTL}
	if waited := (c.offered - c.arrived).Round(time.Millisecond); c.place != nil && waited > 0 {
		cmd.Data = []byte(waited.String())
	}
	return cmd
}

// queue holds the waiters of one name, first come first served. Thousands may
// leave and come back at once, so nothing here depends on its length.
type queue struct {
	all     list.List // of *call
	byOwner map[string]*list.List
}

func (q *queue) empty() bool { return q.all.Len() == 0 }

func (q *queue) push(w *call) {
	if q.byOwner == nil {
		q.byOwner = map[string]*list.List{}
	}
	if q.byOwner[w.Owner] == nil {
		q.byOwner[w.Owner] = list.New()
	}
	w.place, w.among = q.all.PushBack(w), q.byOwner[w.Owner].PushBack(w)
}

// remove takes w out; it must be in the queue.
func (q *queue) remove(w *call) {
	q.all.Remove(w.place)
	same := q.byOwner[w.Owner]
	same.Remove(w.among)
	if same.Len() == 0 {
		delete(q.byOwner, w.Owner)
	}
	w.place, w.among = nil, nil
}

// first returns the first waiter of owner, nil when that owner does not wait.
func (q *queue) first(owner string) *call {
	if same := q.byOwner[owner]; same != nil {
		return same.Front().Value.(*call)
	}
	return nil
}

// enter puts w at the end of the queue. g.mu is held.
func (g *Granter) enter(s *slot, w *call) {
	n := s.queue.all.Len()
	if n == len(g.longer) {
		g.longer = append(g.longer, 0)
	}
	g.longer[n]++
	s.queue.push(w)
	g.waiters++
	s.notes.add(s.name)
}

// leave takes w out of the queue, and ends the handovers to its owner when no
// other call of that owner waits. g.mu is held.
func (g *Granter) leave(s *slot, w *call) {
	s.queue.remove(w)
	g.waiters--
	n := s.queue.all.Len()
	if g.longer[n]--; g.longer[n] == 0 {
		g.longer = g.longer[:n]
	}
	s.notes.add(s.name)
	if s.queue.first(w.Owner) == nil {
		s.endHandovers(w.Owner, 0)
	}
}

// serveOwner makes the calls in the queue ask again whose owner has got the lease
// by another call. The one whose Acquire is under way gets its answer from that.
func (g *Granter) serveOwner(s *slot) {
	same := s.queue.byOwner[s.owner]
	if same == nil {
		return
	}
	for e := same.Front(); e != nil; {
		w := e.Value.(*call)
		e = e.Next()
		if w != s.next {
			g.leave(s, w)
			w.fail(errChanged)
		}
	}
}

// nextWaiter picks the waiter whose Acquire has to be proposed now: nil when
// nobody waits or the Acquire of one is under way. g.mu is held; s may be nil.
func (g *Granter) nextWaiter(s *slot) []*call {
	if s == nil || s.next != nil || s.queue.empty() {
		return nil
	}
	s.next = s.queue.all.Front().Value.(*call)
	if len(s.handovers) > 0 {
		s.next = s.queue.first(s.handovers[0].Owner)
	}
	s.next.offered = g.cfg.Clock()
	return []*call{s.next}
}

// offer proposes the acquire of the next waiter. g.mu is held.
func (g *Granter) offer(s *slot) {
	if next := g.nextWaiter(s); next != nil {
		_ = g.proposer.propose(g.proposal(nil, next, func([]state.Result, error) {}))
	}
}

// offered deals with the outcome of the acquires of ws, which stand in their
// queues until now, also when they were cancelled and so have an answer. g.mu is held.
func (g *Granter) offered(ws []*call, rs []state.Result, err error) {
	later := errors.Is(err, ErrNotAppended) && !errors.Is(err, ErrTermOver)
	for i, w := range ws {
		s := g.find(w.Name) // there is one as long as somebody waits
		s.next = nil
		switch keeps := later || err == nil && rs[i].Code == state.Held; {
		case keeps && !w.answered && s.live && s.owner == w.Owner:
			g.leave(s, w)
			w.fail(errChanged)
		case keeps && !w.answered:
			// Its turn comes again: the command that was to free the name had no
			// effect, or another acquire was faster, or the log takes nothing now.
		case err != nil:
			g.leave(s, w)
			w.fail(refusal(err))
		default:
			g.leave(s, w)
			g.conclude(w, rs[i:i+1])
		}
		switch {
		case s.live:
		case later:
			g.schedule(s, g.cfg.Clock()+retryPause)
		default:
			g.offer(s)
		}
		g.tidy(s)
	}
}
