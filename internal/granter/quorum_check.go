package granter

import "time"

// afterQuorumCheck calls then, with g.mu held, after a quorum check that starts later than this call. The check
// therefore proves that no later leader had begun when c took its steps so far (rule 1). A failed check proves
// nothing, and c fails with ErrNotExecuted. g.mu is held.
func (g *Granter) afterQuorumCheck(c *call, then func()) {
	c.onQuorum = then
	g.awaitingQuorum = appendPruned(g.awaitingQuorum, c, (*call).isAnswered)
	if len(g.awaitingQuorum) == 1 {
		select {
		case g.wakeQuorumCheck <- struct{}{}:
		default:
		}
	}
}

// runQuorumChecks runs one quorum check at a time, each for all calls that arrived before it started.
func (g *Granter) runQuorumChecks() {
	var calls []*call
	var answered []delivery
	for {
		select {
		case <-g.wakeQuorumCheck:
		case <-g.ctx.Done():
			return
		}
		g.mu.Lock()
		calls, g.awaitingQuorum = g.awaitingQuorum, calls[:0]
		g.mu.Unlock()
		began := time.Now()
		err := g.cfg.CheckQuorum(g.ctx)
		if err == nil {
			g.cfg.Metrics.QuorumCheck.ObserveSince(began)
		}
		g.mu.Lock()
		g.undelivered = append(answered[:0], g.undelivered...) // reuses the previous check's slice
		for _, c := range calls {
			if err != nil {
				c.fail(ErrNotExecuted)
			} else if !c.answered {
				c.onQuorum()
			}
		}
		answered = g.undelivered
		g.unlockAndDeliver()
		clear(answered)
		clear(calls)
	}
}
