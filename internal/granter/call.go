package granter

import (
	"container/list"
	"errors"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/lease"
)

// call is a request under way. It is answered at once, or waits for exactly one thing: a confirm round, its
// proposal, its turn in a queue, a handover or the outcome of an expiry. Guarded by Granter.mu.
type call struct {
	Request
	g       *Granter
	task    *async.Task
	done    func(Answer, error)
	arrived time.Duration // by the granter's clock
	offered time.Duration // of an acquire: when it was last proposed
	entry   *list.Element // in Granter.calls

	confirmed    func()        // answers it after its confirm round
	proposal     *proposal     // its own; nil without one
	place, among *list.Element // in a queue: among all, and among those of its owner

	answered bool
}

// delivery is an answer that its caller has yet to receive. It is no part of call, because a confirm round
// reuses the memory of its deliveries, and every renewal allocates a call.
type delivery struct {
	*call
	answer Answer
	err    error
}

// Start carries out one request, by the rules of package async. It is answered when the answer is known,
// t is cancelled or the term is over. Arguments are expected to be valid; the state machine refuses what
// would harm it.
//
// The refusals are *lease.HeldError, *lease.LostError, *lease.InvalidError and
// lease.ErrNotFound. ErrNotLeader means that nothing was done,
// lease.ErrUnknownOutcome that the request may have been carried out. Each
// request may be repeated after both.
func (g *Granter) Start(t *async.Task, r Request, done func(Answer, error)) {
	now := g.cfg.Clock()
	g.begin(&call{Request: r, g: g, task: t, done: done, arrived: now, offered: now})
}

// begin passes c to the method for its verb.
func (g *Granter) begin(c *call) {
	g.mu.Lock()
	defer g.unlockAndDeliver()
	c.entry = g.calls.PushBack(c)
	if g.Over() || !g.serving.Load() || c.task.Enter(c) != nil {
		c.fail(ErrNotLeader)
		return
	}
	switch c.Verb {
	case Acquire:
		g.acquire(c)
	case AcquireAll:
		g.acquireAll(c)
	case Renew:
		g.renew(c)
	case Release:
		g.release(c)
	case Put:
		g.put(c)
	case Break:
		g.breakLease(c)
	case Handover:
		g.handover(c)
	case Get:
		g.read(c, g.get)
	case List:
		g.read(c, g.list)
	case Waiters:
		g.read(c, g.waiting)
	default:
		var f lease.Faults
		f.Add("verb", c.Verb, "an operation that the leader's version supports: upgrade the leader first")
		c.fail(f.Err())
	}
}

// reply answers c, unless it has an answer. Granter.mu is held, and has to be released by unlockAndDeliver.
func (c *call) reply(a Answer, err error) {
	if !c.answered {
		c.settle()
		c.g.undelivered = append(c.g.undelivered, delivery{c, a, err})
	}
}

// settle keeps everybody else from answering or cancelling c. Granter.mu is held.
func (c *call) settle() {
	c.answered = true
	c.g.calls.Remove(c.entry)
}

func (c *call) fail(err error) { c.reply(Answer{}, err) }

// unlockAndDeliver releases g.mu, and then delivers the answers that were given under it.
func (g *Granter) unlockAndDeliver() {
	answered := g.undelivered
	g.undelivered = nil
	g.mu.Unlock()
	g.deliver(answered)
}

// deliver gives the callers their answers, and begins those calls again whose lease has changed. g.mu is not held.
func (g *Granter) deliver(answered []delivery) {
	for _, c := range answered {
		if errors.Is(c.err, errChanged) {
			g.begin(&call{Request: c.Request, g: g, task: c.task, done: c.done, arrived: c.arrived, offered: g.cfg.Clock()})
			continue
		}
		if lost, is := errors.AsType[*lease.LostError](c.err); is {
			lost.Reason = g.reason(lost)
		}
		c.done(c.answer, c.err)
	}
}

// Cancel implements async.Canceller: it answers c with what is known (G6).
func (c *call) Cancel(error) {
	g := c.g
	g.mu.Lock()
	q := c.proposal
	g.mu.Unlock()
	if q != nil {
		g.proposer.withdraw(q) // which answers c, unless it is too late
	}
	g.mu.Lock()
	defer g.unlockAndDeliver()
	switch s := g.slots[c.Name]; {
	case c.answered:
	case q != nil, c.place != nil && s.next == c: // its command may be in the log
		c.fail(lease.ErrUnknownOutcome)
	case c.Verb == Handover && s != nil: // the holder may have heard of it, and its release may be in the log
		s.handovers = slices.DeleteFunc(s.handovers, func(other *call) bool { return other == c })
		s.notes.add(s.name)
		c.fail(lease.ErrUnknownOutcome)
	case c.place != nil:
		g.leave(s, c)
		g.tidy(s)
		fallthrough
	default:
		c.fail(ErrNotLeader)
	}
}

func (c *call) hasAnswer() bool { return c.answered }

// appendPruned is append that drops the elements which are over before it takes more memory. No limit
// counts cancelled calls, so they must not pile up behind something slow (G8).
func appendPruned[T any](s []T, v T, over func(T) bool) []T {
	if len(s) == cap(s) {
		s = slices.DeleteFunc(s, over)
		s = slices.Grow(s, len(s)) // so that this is rare
	}
	return append(s, v)
}

// cancelAtEnd answers all calls when the term is over, the oldest first.
func (g *Granter) cancelAtEnd() {
	<-g.ctx.Done()
	for {
		g.mu.Lock()
		first := g.calls.Front()
		g.mu.Unlock()
		if first == nil {
			return
		}
		first.Value.(*call).Cancel(ErrTermOver)
	}
}
