package granter

import (
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// acquireAll acquires every lease of c.Names or none, by commands that the log carries out
// together. So all names were free, or the owner's, at one position of the log (G1). An expiry
// of what the owner has stands before that position, and ends it, or names an older revision.
//
// It never waits in a queue: who has some names and waits for others can wait for somebody
// who does the same.
func (g *Granter) acquireAll(c *call) {
	var f lease.Faults
	if f.Names(c.Names); f.Err() != nil {
		c.fail(f.Err())
		return
	}
	cmds := []state.Command{{Kind: state.KindTogether, Token: uint64(len(c.Names))}}
	for _, name := range c.Names {
		if err := g.room(Request{Verb: Acquire, Name: name}); err != nil {
			c.fail(err)
			return
		}
		if s := g.find(name); s != nil && s.live && !s.ending && s.owner != c.Owner {
			g.refuse(c, s)
			return
		}
		cmds = append(cmds, state.Command{Kind: state.KindAcquire, Name: name, Owner: c.Owner, TTL: c.TTL})
	}
	g.propose(c, cmds, nil, func(rs []state.Result) { g.conclude(c, rs[1:]) })
}
