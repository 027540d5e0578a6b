package granter

import (
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

func (g *Granter) acquire(c *call) {
	if err := g.room(c.Request); err != nil {
		c.fail(err)
		return
	}
	s := g.find(c.Name)
	decided := s != nil && s.live && !s.ending // who has the lease, as far as this leader has applied
	switch {
	case decided && s.owner == c.Owner:
		g.extend(c, s, state.KindAcquire)
	case c.Wait:
		if err := g.line(s); err != nil {
			c.fail(err)
			return
		}
		s = g.slot(c.Name)
		g.enter(s, c)
		if !s.live {
			g.offer(s)
		}
	case decided:
		g.refuse(c, s)
	default: // two may ask for a free name at once: the log decides
		g.propose(c, []state.Command{c.command()}, nil, func(rs []state.Result) { g.conclude(c, rs) })
	}
}

// refuse answers that the live grant of s is in the way, when that is confirmed.
func (g *Granter) refuse(c *call, s *slot) {
	name, owner, token := s.name, s.owner, s.token
	g.confirm(c, func() {
		if !g.find(name).is(owner, token) {
			c.fail(errChanged)
			return
		}
		c.fail(g.held(name, owner, token))
	})
}

// conclude answers c, whose Acquires had these results, all with the same code. A caller who has left
// keeps no grant. g.mu is held.
func (g *Granter) conclude(c *call, rs []state.Result) {
	switch first := rs[0]; {
	case first.Code == state.Held:
		c.fail(g.held(first.Lease.Name, first.Lease.Owner, first.Lease.Token))
	case first.Code != state.OK:
		c.fail(rejected(first))
	case c.answered || c.task.Err() != nil:
		for _, r := range rs {
			g.abandon(r.Lease)
		}
		c.fail(lease.ErrUnknownOutcome)
	case c.Verb == AcquireAll:
		all := Answer{TTL: c.TTL}
		for _, r := range rs {
			all.Tokens = append(all.Tokens, r.Lease.Token)
		}
		c.reply(all, nil)
	default:
		c.grant(first.Lease.Token)
	}
}

// grant answers an acquire that has got the lease. What it waited before it was proposed is no lease time.
func (c *call) grant(token uint64) {
	c.reply(Answer{Token: token, TTL: c.TTL, Parked: max(c.offered-c.arrived, 0)}, nil)
}

// abandon ends a grant whose caller has left, unless another call of the owner relies on it. g.mu is held.
func (g *Granter) abandon(l state.Lease) {
	if s := g.find(l.Name); s.is(l.Owner, l.Token) && !s.claimed && !s.ending {
		g.agenda.drop(s)
		g.end([]*slot{s})
	}
}
