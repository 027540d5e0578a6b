package granter

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// acquireAll acquires every lease of r.Names or none, by commands that the log carries out
// together. So all names were free, or the owner's, at one position of the log (G1). An expiry
// of what the owner has stands before that position, and ends it, or names an older revision.
//
// It never waits in a queue: who has some names and waits for others can wait for somebody
// who does the same.
func (g *Granter) acquireAll(ctx context.Context, r Request, arrived time.Duration) (Answer, error) {
	var f lease.Faults
	if f.Names(r.Names); f.Err() != nil {
		return Answer{}, f.Err()
	}
	ws := make([]*waiter, len(r.Names)) // one for each name, in no queue
	cmds := []state.Command{{Kind: state.KindTogether, Token: uint64(len(ws))}}
	for i, name := range r.Names {
		if err := g.room(Request{Verb: Acquire, Name: name}); err != nil {
			return Answer{}, err
		}
		ws[i] = &waiter{name: name, owner: r.Owner, ttl: r.TTL, arrived: arrived, offered: arrived, done: make(chan struct{})}
		cmds = append(cmds, ws[i].command())
	}
	if err := g.refuseAll(ctx, r); err != nil {
		return Answer{}, err
	}
	q := &proposal{extra: true, cmds: cmds, done: func(rs []state.Result, err error) { g.concludeAll(ws, rs, err) }}
	if err := g.proposer.propose(q); err != nil {
		return Answer{}, err
	}
	if _, err := g.await(ctx, ws[0], q); err != nil {
		for _, w := range ws[1:] { // none is kept for a caller who has left
			_, _ = g.conclusion(ctx, w)
		}
		return Answer{}, err
	}
	all := Answer{TTL: r.TTL}
	for _, w := range ws {
		all.Tokens = append(all.Tokens, w.answer.Token)
	}
	return all, nil
}

// refuseAll returns the refusal for the first name that another owner has.
func (g *Granter) refuseAll(ctx context.Context, r Request) error {
	g.mu.Lock()
	for _, name := range r.Names {
		if s := g.find(name); s != nil && s.live && s.ending == nil && s.owner != r.Owner {
			owner, token := s.owner, s.token
			g.mu.Unlock()
			return g.refuse(ctx, name, owner, token)
		}
	}
	g.mu.Unlock()
	return nil
}

// concludeAll answers those whose acquires were carried out together, or were not: all
// have the same refusal then.
func (g *Granter) concludeAll(ws []*waiter, rs []state.Result, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err = refusal(err); err == nil && rs[1].Code == state.Held {
		l := rs[1].Lease
		err = g.held(l.Name, l.Owner, l.Token)
	}
	for i, w := range ws {
		if err != nil {
			w.reply(Answer{}, err)
		} else {
			g.conclude(w, rs[i+1])
		}
	}
}
