package sqlpool

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

const minTrialPause = 2 * time.Second

// rowShares keeps the writes of one row from taking a bounded pool, which the urgent calls of other rows need. The delays of
// blockedRows are not enough if several callers retry a locked row, because each of them leaves a connection hanging per round.
//
// Once a write hangs, its row may have half of the pool. Beyond that, only a trial begins, which finds out whether the writes
// hang on silent connections. It waits for minHangTime, so that driverGate has closed the idle connections by then. If it hangs
// too, the next one follows after a pause, or when a write returns. The zero value is ready for use.
type rowShares struct {
	mu   sync.Mutex
	rows map[string]*rowShare
}

type rowShare struct {
	writes                int           // those in flight, and those that hang
	firstTrial, nextTrial time.Time     // zero until a write hangs
	changed               chan struct{} // nil unless a write waits; closed when one leaves
}

// trialPause returns the time from a trial that begins now until the next. The trial may hang on a primary that is about to be
// replaced, so the pauses start short and double, unless the next trial would leave less than about a quarter of the pool.
func (r *rowShare) trialPause(poolSize int) time.Duration {
	if poolSize-(r.writes+2) < poolSize/4 {
		return maxRowDelay
	}
	return min(max(time.Since(r.firstTrial), minTrialPause), maxRowDelay)
}

// untilNextTrial returns the time after which a trial should be considered again, or at most 0 if it may begin. Once a trial
// hangs, a lock is the likely cause. Further ones would fill any pool in the end, so they leave its last free connection to others.
func (p *Pool) untilNextTrial(r *rowShare, freeConnections int) time.Duration {
	if r.nextTrial.After(r.firstTrial) && freeConnections <= 1 && p.gate.othersNeedThePool() {
		return minTrialPause
	}
	return time.Until(r.nextTrial)
}

// awaitShare returns when the write of c may start. Urgent calls do not wait. The caller must call leaveShare.
func (p *Pool) awaitShare(ctx context.Context, c *Conn) error {
	if c.row == "" || p.config.Embedded {
		return nil
	}
	for {
		delay, changed := p.tryShare(c, ctx.Value(urgentKey{}) != nil)
		if delay <= 0 {
			return nil
		}
		if !wait.SleepOrWake(ctx, delay, changed) {
			return fmt.Errorf("wait for earlier writes that hang in the database driver, as behind a lock, and have half of the pool: %w", ctx.Err())
		}
	}
}

// tryShare admits the write of c, or returns how long it has to wait unless the channel is closed.
func (p *Pool) tryShare(c *Conn, urgent bool) (time.Duration, <-chan struct{}) {
	p.shares.mu.Lock()
	defer p.shares.mu.Unlock()
	share := p.shares.rows[c.row]
	if share != nil && !share.firstTrial.IsZero() && !urgent {
		pool := p.db.Stats()
		if size := pool.MaxOpenConnections; size > 0 && 2*share.writes >= size {
			if delay := p.untilNextTrial(share, size-pool.InUse); delay > 0 {
				if share.changed == nil {
					share.changed = make(chan struct{})
				}
				return delay, share.changed
			}
			share.nextTrial = time.Now().Add(share.trialPause(size))
		}
	}
	p.shares.count(c)
	return 0, nil
}

// count adds the write of c to the current share of its row, unless that includes it. r.mu must be held.
func (r *rowShares) count(c *Conn) {
	if r.rows[c.row] == nil {
		if r.rows == nil {
			r.rows = map[string]*rowShare{}
		}
		r.rows[c.row] = new(rowShare)
	}
	if share := r.rows[c.row]; share != c.share {
		share.writes++
		c.share = share
	}
}

// hangInShare records that the session of c has been abandoned. One that hangs in a connect does not wait for its row.
func (p *Pool) hangInShare(c *Conn) {
	if c.on == nil || c.share == nil {
		p.leaveShare(c, false)
		return
	}
	p.shares.mu.Lock()
	defer p.shares.mu.Unlock()
	p.shares.count(c)
	if c.share.firstTrial.IsZero() {
		c.share.firstTrial = time.Now().Add(minHangTime)
		c.share.nextTrial = c.share.firstTrial
	}
}

// leaveShare records that the session of c no longer waits for its row. If it has ended in time, the row is not locked, and the
// writes that hang are forgotten. It is idempotent.
func (p *Pool) leaveShare(c *Conn, inTime bool) {
	if c.share == nil {
		return
	}
	p.shares.mu.Lock()
	defer p.shares.mu.Unlock()
	share := c.share
	c.share = nil
	if share != p.shares.rows[c.row] {
		return
	}
	share.writes--
	share.nextTrial = share.firstTrial
	if share.writes == 0 || (inTime && !share.firstTrial.IsZero()) {
		delete(p.shares.rows, c.row)
	}
	if share.changed != nil {
		close(share.changed)
		share.changed = nil
	}
}
