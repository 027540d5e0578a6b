package granter

import "time"

// confirm calls then, with g.mu held, after a confirm round that begins later. The round thus proves
// that no later leader had begun when c did what it has done so far (rule 1). If it fails, nothing is
// known, and c is answered with ErrNotLeader. g.mu is held.
func (g *Granter) confirm(c *call, then func()) {
	c.confirmed = then
	if g.unconfirmed = appendPruned(g.unconfirmed, c, (*call).hasAnswer); len(g.unconfirmed) == 1 {
		select {
		case g.roundDue <- struct{}{}:
		default:
		}
	}
}

// confirmRounds runs one round after the other, each for all calls that came before it began.
func (g *Granter) confirmRounds() {
	var calls []*call
	var answered []delivery
	for {
		select {
		case <-g.roundDue:
		case <-g.ctx.Done():
			return
		}
		g.mu.Lock()
		calls, g.unconfirmed = g.unconfirmed, calls[:0]
		g.mu.Unlock()
		began := time.Now()
		err := g.cfg.Confirm(g.ctx)
		if err == nil {
			g.cfg.Metrics.Confirmation.Since(began)
		}
		g.mu.Lock()
		g.undelivered = append(answered[:0], g.undelivered...) // in the memory of the last round
		for _, c := range calls {
			if err != nil {
				c.fail(ErrNotLeader)
			} else if !c.answered {
				c.confirmed()
			}
		}
		answered = g.undelivered
		g.unlockAndDeliver()
		clear(answered)
		clear(calls)
	}
}
