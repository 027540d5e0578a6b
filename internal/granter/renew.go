package granter

import (
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// longestTTL is more than any store allows. A longer one does not move the
// deadline before the state machine has accepted it: if that rejects it, the
// grant would never end while this leader stays.
const longestTTL = 366 * 24 * time.Hour

func (g *Granter) renew(c *call) {
	switch s := g.find(c.Name); {
	case !s.is(c.Owner, c.Token):
		g.notLive(c)
	case s.ending: // the outcome of the expiry decides (rule 4)
		s.renewals = appendPruned(s.renewals, c, (*call).hasAnswer)
	default:
		g.cfg.Metrics.Left.Observe(float64(s.deadline-c.arrived) / float64(lease.Longer(s.recorded)))
		g.extend(c, s, state.KindRenew)
	}
}

// extend makes the live grant of s last c.TTL from now, and answers c when that is certain.
//
// The deadline moves first, before anything is sent. The confirm round that
// begins after it proves that no later leader had begun by then. A leader that
// begins later restarts the recorded ttl, so a ttl above that one is recorded
// first, by a command of this kind (rule 16). The deadline moves before that is proposed,
// for an expiry decided while it is on its way could follow it in the log (rule 10).
func (g *Granter) extend(c *call, s *slot, kind state.Kind) {
	if c.TTL <= longestTTL {
		s.extend(g.cfg.Clock(), c.TTL)
	}
	s.claimed = true
	if c.TTL > s.recorded {
		cmd := state.Command{Kind: kind, Name: c.Name, Owner: c.Owner, Token: c.Token, TTL: c.TTL}
		g.propose(c, []state.Command{cmd}, nil, func(rs []state.Result) {
			switch r := rs[0]; r.Code {
			case state.OK:
				g.extended(c, r.Lease.Token) // a new one when the grant had ended and c is an acquire
			case state.Rejected:
				c.fail(rejected(r))
			default:
				c.fail(errChanged)
			}
		})
		return
	}
	s.heard(c.TTL)
	token := s.token
	g.confirm(c, func() {
		if s := g.find(c.Name); !s.is(c.Owner, token) || s.ending {
			c.fail(errChanged) // it was released, broken or expired during the round (rule 5)
			return
		}
		g.extended(c, token)
	})
}

// extended answers a renewal, or an acquire of the holder.
func (g *Granter) extended(c *call, token uint64) {
	if c.Verb == Acquire {
		c.grant(token)
		return
	}
	g.cfg.Metrics.Renewal.Observe((g.cfg.Clock() - c.arrived).Seconds())
	var a Answer
	if s := g.find(c.Name); s.is(c.Owner, token) {
		a.WantedBy = s.wantedBy()
	}
	c.reply(a, nil)
}

// notLive answers a renewal or a release of a grant that is not live, when that is confirmed.
func (g *Granter) notLive(c *call) {
	g.confirm(c, func() {
		switch {
		case g.find(c.Name).is(c.Owner, c.Token):
			c.fail(errChanged)
		case c.Verb == Release:
			c.reply(Answer{}, nil)
		default:
			c.fail(g.lost(c))
		}
	})
}
