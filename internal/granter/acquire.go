package granter

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

func (g *Granter) acquire(ctx context.Context, r Request, arrived time.Duration) (Answer, error) {
	w, a, err := g.ask(ctx, r, arrived)
	if w == nil {
		return a, err
	}
	return g.await(ctx, w, nil)
}

// Park is Do for an acquire that waits, and takes no goroutine while it does: thousands may.
// It calls answer once, perhaps after it has returned.
func (g *Granter) Park(ctx context.Context, r Request, answer func(Answer, error)) {
	g.park(ctx, r, g.cfg.Clock(), answer)
}

func (g *Granter) park(ctx context.Context, r Request, arrived time.Duration, answer func(Answer, error)) {
	for {
		if g.idle(ctx) {
			answer(Answer{}, ErrNotLeader)
			return
		}
		w, a, err := g.ask(ctx, r, arrived)
		if w != nil {
			g.later(ctx, w, func(a Answer, err error) {
				if errors.Is(err, errChanged) {
					g.park(ctx, r, arrived, answer)
					return
				}
				answer(a, err)
			})
			return
		}
		if !errors.Is(err, errChanged) {
			answer(a, err)
			return
		}
	}
}

// later calls answer with what await would return for a waiter in a queue.
func (g *Granter) later(ctx context.Context, w *waiter, answer func(Answer, error)) {
	var one sync.Once
	var left, over func() bool
	tell := func() {
		one.Do(func() {
			a, err := g.conclusion(ctx, w) // not before g.mu is free, when all is set here
			left()
			over()
			answer(a, err)
		})
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	left, over = context.AfterFunc(ctx, tell), context.AfterFunc(g.ctx, tell)
	if w.tell = tell; w.replied {
		go tell()
	}
}

// ask carries out an acquire, or returns a waiter that stands in the queue from now on.
func (g *Granter) ask(ctx context.Context, r Request, arrived time.Duration) (*waiter, Answer, error) {
	if err := g.room(r); err != nil {
		return nil, Answer{}, err
	}
	w := &waiter{name: r.Name, owner: r.Owner, ttl: r.TTL, arrived: arrived, offered: g.cfg.Clock(), done: make(chan struct{})}
	g.mu.Lock()
	s := g.find(r.Name)
	decided := s != nil && s.live && s.ending == nil // who has the lease, as far as this leader has applied
	switch {
	case decided && s.owner == r.Owner:
		token, err := g.extend(ctx, s, w.command()) // unlocks
		if err != nil {
			return nil, Answer{}, err
		}
		return nil, w.granted(token), nil
	case r.Wait:
		if err := g.line(s); err != nil {
			g.mu.Unlock()
			return nil, Answer{}, err
		}
		s = g.slot(r.Name)
		g.enter(s, w)
		if !s.live {
			g.offer(s)
		}
		g.mu.Unlock()
		return w, Answer{}, nil
	case decided:
		owner, token := s.owner, s.token
		g.mu.Unlock()
		return nil, Answer{}, g.refuse(ctx, r.Name, owner, token)
	}
	g.mu.Unlock()
	// Two may ask for a free name at once: the log decides.
	q := &proposal{extra: true, cmds: []state.Command{w.command()}, done: func(rs []state.Result, err error) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if err != nil {
			w.reply(Answer{}, refusal(err))
			return
		}
		g.conclude(w, rs[0])
	}}
	if err := g.proposer.propose(q); err != nil {
		return nil, Answer{}, err
	}
	a, err := g.await(ctx, w, q)
	return nil, a, err
}

// refuse answers "held" when that is confirmed.
func (g *Granter) refuse(ctx context.Context, name, owner string, token uint64) error {
	if err := g.confirm.join(ctx); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.find(name).is(owner, token) {
		return errChanged
	}
	return g.held(name, owner, token)
}

// await returns the answer to w, or takes w back when ctx or the term ends. q is
// w's own proposal, nil when w stands in a queue.
//
// A waiter whose ctx has ended is never granted, or its grant is ended at once.
func (g *Granter) await(ctx context.Context, w *waiter, q *proposal) (Answer, error) {
	select {
	case <-w.done:
	case <-ctx.Done():
	case <-g.ctx.Done():
	}
	if q != nil {
		g.proposer.withdraw(q)
	}
	return g.conclusion(ctx, w)
}

// conclusion is the answer to w, after which its caller is gone.
func (g *Granter) conclusion(ctx context.Context, w *waiter) (Answer, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch s := g.find(w.name); {
	case w.replied && w.err == nil && ctx.Err() != nil:
		g.abandon(w, w.answer.Token)
		return Answer{}, lease.ErrUnknownOutcome
	case w.replied:
		return w.answer, w.err
	case w.place != nil && s.next != w:
		g.leave(s, w)
		g.tidy(s)
		return Answer{}, ErrNotLeader
	}
	w.gone = true // its Acquire is under way
	return Answer{}, lease.ErrUnknownOutcome
}

// conclude answers w, whose Acquire had the result r. g.mu is held.
func (g *Granter) conclude(w *waiter, r state.Result) {
	switch r.Code {
	case state.OK:
		if w.gone {
			g.abandon(w, r.Lease.Token)
		}
		w.reply(w.granted(r.Lease.Token), nil)
	case state.Held:
		w.reply(Answer{}, g.held(w.name, r.Lease.Owner, r.Lease.Token))
	default:
		w.reply(Answer{}, rejected(r))
	}
}

// abandon ends the grant that w got and whose caller has left, unless another
// call of the owner relies on it. g.mu is held.
func (g *Granter) abandon(w *waiter, token uint64) {
	if s := g.find(w.name); s.is(w.owner, token) && !s.claimed && s.ending == nil {
		g.agenda.drop(s)
		g.end([]*slot{s})
	}
}
