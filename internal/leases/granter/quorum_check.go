package granter

import (
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// afterQuorumCheck calls the function then, with g.mu held, after the next quorum check that has not started yet. Such
// a check proves that no later term had begun at the time of this call (rule 1). If the check fails, c fails with
// ErrNotExecuted instead. The caller holds g.mu.
func (g *Granter) afterQuorumCheck(c *call, then func()) {
	c.onQuorum = then
	g.awaitingQuorum = appendPruned(g.awaitingQuorum, c, (*call).isAnswered)
	if len(g.awaitingQuorum) == 1 {
		wait.Wake(g.wakeQuorumCheck)
	}
}

// runQuorumChecks runs one quorum check at a time. Each check serves all calls that were waiting when it started.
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
