package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// A renewal is hedged: when it is slow, the client also asks another member, and takes the first response.
// During an election every member is slow, and a distant one needs seconds for a new connection. A client that
// canceled the slow attempt would discard one that is about to succeed, perhaps for the member that has failed.
//
// Hedging is safe because a renewal is idempotent, and each attempt has its own send time (rule 6).

// maxHedges is how many members one renewal may wait for at a time.
const maxHedges = 3

// hedgePlan is the timing of a renewal. It has width loops that each retry until there is a response.
// They start one after the other, delay apart, and use different members.
type hedgePlan struct {
	width int
	delay time.Duration
}

// planHedges returns the plan for a caller that waits for timeout; 0 means forever.
func (c *Client) planHedges(timeout time.Duration) hedgePlan {
	p := hedgePlan{width: min(c.members.count(), maxHedges), delay: c.attemptTimeout}
	if timeout > 0 && p.width > 1 {
		p.delay = min(p.delay, max(timeout/time.Duration(p.width), 1))
	}
	return p
}

// attemptLimit is how long one attempt may take. If all members hang, another is tried after each delay.
func (p hedgePlan) attemptLimit() time.Duration {
	return max(p.delay*time.Duration(p.width), p.delay) // which may overflow
}

// renewResult is the result of an attempt, or of a loop and its last attempt.
type renewResult struct {
	attempt
	grant lease.Grant
}

// hedge runs the loops of p, the first of which was due at began. The first loop that returns cancels the
// others. hedge waits for them, and returns the most informative result.
func (c *Client) hedge(ctx context.Context, p hedgePlan, began time.Time, loop func(ctx context.Context, i int) renewResult) renewResult {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan renewResult, p.width)
	started := 0
	due := time.NewTimer(0)
	defer due.Stop()
	for {
		select {
		case <-due.C:
			go func(i int) { results <- loop(ctx, i) }(started)
			started++
			began = began.Add(p.delay)
			if started < p.width {
				due.Reset(time.Until(began))
			}
		case best := <-results:
			cancel()
			for range started - 1 {
				if other := <-results; certainty(other.err) > certainty(best.err) {
					best = other
				}
			}
			if started > 1 && best.err == nil {
				c.members.prefer(best.member)
			}
			return best
		}
	}
}

// certainty ranks the results of loops. A renewal is reported as not executed only if no loop may have
// executed it (G6).
func certainty(err error) int {
	switch {
	case err == nil:
		return 3
	case errors.Is(err, lease.ErrUnknownOutcome):
		return 1
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrClosed):
		return 0
	}
	return 2 // a refusal
}

// memberPicker gives the loops of one renewal their members. It does not rely on the shared order of members
// alone, which other calls change meanwhile. It is safe for concurrent use.
type memberPicker struct {
	members *memberList

	mu     sync.Mutex
	using  [maxHedges]*member // by loop
	failed []*member          // since all were last tried
}

// forget undoes the choice for a loop that has not used its member.
func (p *memberPicker) forget(loop int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.using[loop] = nil
}

// next returns a member for a loop, whose previous attempt, if any, has failed.
func (p *memberPicker) next(loop int) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.using[loop] != nil {
		p.failed = append(p.failed, p.using[loop])
		p.using[loop] = nil
	}
	m := p.members.firstExcept(slices.Concat(p.using[:], p.failed))
	if m == nil {
		p.failed = nil
		m = p.members.firstExcept(p.using[:])
	}
	if m == nil { // the cluster has shrunk
		m = p.members.first()
	}
	p.using[loop] = m
	return m
}
