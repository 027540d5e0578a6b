package granter

import (
	"time"

	"github.com/raftlease/raftlease/internal/state"
)

const (
	// retryPause is how soon a command of the granter's own is tried again that did
	// not enter the log.
	retryPause = 50 * time.Millisecond
	// maxEnds bounds the grants that one proposal ends. Each may bring the acquire
	// of a waiter.
	maxEnds = maxEntryCommands / 2
)

// expire ends grants whose deadline has passed. The timer alone frees nothing
// (rule 12): it proposes, and the committed command decides.
func (g *Granter) expire() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-g.rearm:
		case <-g.ctx.Done():
			return
		}
		if wait, some := g.proposeDue(); some {
			timer.Reset(wait)
		} else {
			timer.Stop()
		}
	}
}

// proposeDue looks at the slots that are due, at most maxEnds of them, and returns
// how long until the next one is. Renewed slots are put off before they are due: else each would
// wake the process.
func (g *Granter) proposeDue() (wait time.Duration, some bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.cfg.Clock()
	var due []*slot
	for n := 0; len(g.agenda) > 0 && n < maxEnds; n++ {
		s := g.agenda[0]
		renewed := s.live && !s.ending && s.deadline > max(s.due, now) // since it was put here
		if s.due > now && !renewed {
			break
		}
		switch {
		case !s.live:
			g.agenda.drop(s)
			g.offer(s)
		case renewed:
			g.agenda.schedule(s, s.deadline)
		default:
			g.agenda.drop(s)
			due = append(due, s)
		}
	}
	if len(due) > 0 {
		g.end(due)
	}
	if len(g.agenda) == 0 {
		return 0, false
	}
	if wait = g.agenda[0].due - now; wait > 0 {
		wait = max(wait, time.Millisecond) // the granter's clock may run slower than the timer's
	}
	return wait, true
}

// end proposes the end of the live grants of these slots, and in the same entry
// the acquires of the next waiters. From here on renewals of these grants wait
// for the outcome (rule 4). g.mu is held.
func (g *Granter) end(slots []*slot) {
	cmd := state.Command{Kind: state.KindExpire}
	var next []*call
	for _, s := range slots {
		s.ending = true
		cmd.Ends = append(cmd.Ends, state.End{Name: s.name, Token: s.token, Revision: s.revision})
		next = append(next, g.nextWaiter(s)...)
	}
	_ = g.proposer.propose(g.proposal([]state.Command{cmd}, next, func(_ []state.Result, err error) {
		if err != nil {
			g.log.Debug("retrying lease expiry", "term", g.cfg.Term, "leases", len(cmd.Ends), "err", err)
			g.endAgain(cmd.Ends)
		}
	}))
}

// endAgain has an Expire proposed again whose entry failed: renewals wait for its
// outcome. Where it was carried out after all it is harmless twice. g.mu is held.
func (g *Granter) endAgain(ends []state.End) {
	for _, e := range ends {
		if s := g.find(e.Name); s != nil && s.live && s.token == e.Token && s.revision == e.Revision && s.ending {
			g.schedule(s, g.cfg.Clock()+retryPause)
		}
	}
}
