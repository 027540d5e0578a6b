package granter

import (
	"container/list"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/state"
)

// waiter is one acquire whose answer comes from the log: it is under way there, or
// stands in the queue of its name until its turn comes. Guarded by Granter.mu.
type waiter struct {
	name    string
	owner   string
	ttl     time.Duration
	arrived time.Duration // by the granter's clock
	offered time.Duration // when its Acquire was last proposed
	gone    bool          // its caller has left: it must not keep the lease

	done    chan struct{} // closed when it is answered
	tell    func()        // called on a goroutine of its own then; may be nil
	replied bool
	answer  Answer
	err     error

	place, among *list.Element // in the queue: among all, and among those of its owner
}

func (w *waiter) command() state.Command {
	c := state.Command{Kind: state.KindAcquire, Name: w.name, Owner: w.owner, TTL: w.ttl}
	if waited := (w.offered - w.arrived).Round(time.Millisecond); w.place != nil && waited > 0 {
		c.Data = []byte(waited.String())
	}
	return c
}

// granted is the answer to w when it got the lease. What it waited before its
// acquire was proposed is no lease time.
func (w *waiter) granted(token uint64) Answer {
	return Answer{Token: token, TTL: w.ttl, Parked: max(w.offered-w.arrived, 0)}
}

// reply answers w, once.
func (w *waiter) reply(a Answer, err error) {
	w.replied, w.answer, w.err = true, a, err
	close(w.done)
	if w.tell != nil {
		go w.tell()
	}
}

// queue holds the waiters of one name, first come first served. Thousands may
// leave and come back at once, so nothing here depends on its length.
type queue struct {
	all     list.List // of *waiter
	byOwner map[string]*list.List
}

func (q *queue) empty() bool { return q.all.Len() == 0 }

func (q *queue) push(w *waiter) {
	if q.byOwner == nil {
		q.byOwner = map[string]*list.List{}
	}
	if q.byOwner[w.owner] == nil {
		q.byOwner[w.owner] = list.New()
	}
	w.place, w.among = q.all.PushBack(w), q.byOwner[w.owner].PushBack(w)
}

// remove takes w out; it must be in the queue.
func (q *queue) remove(w *waiter) {
	q.all.Remove(w.place)
	same := q.byOwner[w.owner]
	same.Remove(w.among)
	if same.Len() == 0 {
		delete(q.byOwner, w.owner)
	}
	w.place, w.among = nil, nil
}

// first returns the first waiter of owner, nil when that owner does not wait.
func (q *queue) first(owner string) *waiter {
	if same := q.byOwner[owner]; same != nil {
		return same.Front().Value.(*waiter)
	}
	return nil
}

// enter puts w at the end of the queue. g.mu is held.
func (g *Granter) enter(s *slot, w *waiter) {
	s.queue.push(w)
	g.waiters++
	s.notes.add(s.name)
}

// leave takes w out of the queue, and ends the handovers to its owner when no
// other call of that owner waits. g.mu is held.
func (g *Granter) leave(s *slot, w *waiter) {
	s.queue.remove(w)
	g.waiters--
	s.notes.add(s.name)
	if s.queue.first(w.owner) == nil {
		s.endHandovers(w.owner, 0)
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
		w := e.Value.(*waiter)
		e = e.Next()
		if w != s.next {
			g.leave(s, w)
			w.reply(Answer{}, errChanged)
		}
	}
}

// nextWaiter picks the waiter whose Acquire has to be proposed now: nil when
// nobody waits or the Acquire of one is under way. g.mu is held; s may be nil.
func (g *Granter) nextWaiter(s *slot) []*waiter {
	if s == nil || s.next != nil || s.queue.empty() {
		return nil
	}
	s.next = s.queue.all.Front().Value.(*waiter)
	if len(s.handovers) > 0 {
		s.next = s.queue.first(s.handovers[0].to)
	}
	s.next.offered = g.cfg.Clock()
	return []*waiter{s.next}
}

// offer proposes the acquire of the next waiter. g.mu is held.
func (g *Granter) offer(s *slot) {
	for _, w := range g.nextWaiter(s) {
		_ = g.proposer.propose(&proposal{cmds: []state.Command{w.command()}, done: func(rs []state.Result, err error) {
			g.offered([]*waiter{w}, rs, err)
		}})
	}
}

// offered deals with the outcome of the acquires of ws, which stand in their
// queues until now.
func (g *Granter) offered(ws []*waiter, rs []state.Result, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	later := errors.Is(err, ErrNotAppended) && !errors.Is(err, ErrTermOver)
	for i, w := range ws {
		s := g.find(w.name) // there is one as long as somebody waits
		s.next = nil
		switch keeps := later || err == nil && rs[i].Code == state.Held; {
		case keeps && !w.gone && s.live && s.owner == w.owner:
			g.leave(s, w)
			w.reply(Answer{}, errChanged)
		case keeps && !w.gone:
			// Its turn comes again: the command that was to free the name had no
			// effect, or another acquire was faster, or the log takes nothing now.
		case err != nil:
			g.leave(s, w)
			w.reply(Answer{}, refusal(err))
		default:
			g.leave(s, w)
			g.conclude(w, rs[i])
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
