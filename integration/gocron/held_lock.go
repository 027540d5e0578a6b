package gocronlease

import (
	"context"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// heldLock implements gocron.Lock. It is a call of lease.Run whose function lasts from Lock to Unlock. It may keep the lease
// a little longer, so that a replica whose tick is late does not repeat a short run.
type heldLock struct {
	cancel     context.CancelFunc // ends the context of lease.Run
	unlockOnce sync.Once

	keepUntil   time.Time     // the lease outlasts Unlock until then; zero if it is not kept
	stopKeeping func()        // closes keepingOver; idempotent
	keepingOver chan struct{} // closed to release the lease before keepUntil

	acquired chan struct{}   // closed when ctx and grant are set
	ctx      context.Context // ends with the lease
	grant    lease.Grant

	unlocked chan struct{} // closed by Unlock
	done     chan struct{} // closed when err is set
	err      error
}

// newHeldLock returns a lock that keeps its lease for at least keepFor from now.
func newHeldLock(cancel context.CancelFunc, keepFor time.Duration) *heldLock {
	r := &heldLock{
		cancel:      cancel,
		keepingOver: make(chan struct{}),
		acquired:    make(chan struct{}),
		unlocked:    make(chan struct{}),
		done:        make(chan struct{}),
	}
	r.stopKeeping = sync.OnceFunc(func() { close(r.keepingOver) })
	if keepFor > 0 {
		r.keepUntil = time.Now().Add(keepFor)
	}
	return r
}

// holdUntilUnlock blocks until Unlock, even if the lease is lost, because the job is still running.
func (r *heldLock) holdUntilUnlock(ctx context.Context, g lease.Grant) error {
	r.ctx, r.grant = ctx, g
	close(r.acquired)
	<-r.unlocked
	// The end of ctx must not shorten this wait. gocron cancels it when it removes the job, as it does after the last of
	// WithLimitedRuns, and when it shuts down.
	select {
	case <-time.After(time.Until(r.keepUntil)):
	case <-r.keepingOver:
	}
	// r.cancel ends the wait for AtLeast. It must follow the end of ctx, or the run would count as interrupted.
	context.AfterFunc(ctx, r.cancel)
	return nil
}

func (r *heldLock) isUnlocked() bool {
	select {
	case <-r.unlocked:
		return true
	default:
		return false
	}
}

// releaseIfKept releases a lease that is only kept because its run was short, and waits for that.
func (r *heldLock) releaseIfKept() {
	if r.isUnlocked() && !r.keepUntil.IsZero() {
		r.stopKeeping()
		<-r.done
	}
}

// Unlock releases the lease, or leaves it to expire after AtLeast, and waits for that unless the lease is kept for
// tickSpread. It returns lease.ErrLost if the lease was lost while the job ran. It is idempotent.
func (r *heldLock) Unlock(ctx context.Context) error {
	r.unlockOnce.Do(func() { close(r.unlocked) })
	if time.Now().Before(r.keepUntil) && r.grant.Check() == nil {
		return nil // a wait would hold up gocron's other jobs
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
