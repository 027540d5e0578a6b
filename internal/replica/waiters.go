package replica

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
)

// admitBatch is how many acquires that wait are sent to the leader at a time.
const admitBatch = 64

// queue puts an acquire that waits in line for admit, which makes its next attempt.
func (o *operation) queue() {
	r := o.r
	r.mu.Lock()
	if o.task.Enter(async.CancelFunc(o.unqueue)) != nil {
		r.mu.Unlock()
		o.giveUp()
		return
	}
	o.place = r.waiters.PushBack(o)
	r.waiterFailed = r.waiterFailed || !o.failedAt.IsZero()
	r.mu.Unlock()
	select {
	case r.queued <- struct{}{}:
	default:
	}
}

// unqueue gives o up, unless it was admitted.
func (o *operation) unqueue(error) {
	o.r.mu.Lock()
	queued := o.place != nil
	if queued {
		o.r.waiters.Remove(o.place)
		o.place = nil
	}
	o.r.mu.Unlock()
	if queued {
		o.giveUp()
	}
}

// admit sends the acquires that wait to the leader, in order, and sleeps after each batch. So renewals,
// confirm rounds and raft wait behind one batch at most, however many acquires wait and however busy the host is.
//
// After a failure it finds out when a leader serves, once for all. Thousands that asked for themselves
// after a change of leader would keep it, and its voters, from anything else, up to the next election.
func (r *Replica) admit() {
	for sent := 0; r.ctx.Err() == nil; {
		switch o, failed := r.nextWaiter(); {
		case failed:
			r.awaitLeader()
		case o == nil:
			select {
			case <-r.queued:
			case <-r.ctx.Done():
			}
		default:
			o.try()
			if sent++; sent%admitBatch == 0 {
				time.Sleep(time.Millisecond)
			}
		}
	}
}

// nextWaiter takes the first acquire out of the queue, unless an attempt has failed since the last call.
func (r *Replica) nextWaiter() (o *operation, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	failed, r.waiterFailed = r.waiterFailed, false
	if r.waiters.Len() > 0 && !failed {
		o = r.waiters.Remove(r.waiters.Front()).(*operation)
		o.place = nil
	}
	return o, failed
}

// awaitLeader waits until a leader serves, or r closes.
func (r *Replica) awaitLeader() {
	pause(r.ctx, r.Change(), firstPause)                         // also when a leader serves and attempts fail all the same
	nothing := granter.Request{Verb: granter.List, Name: "\x00"} // no name begins with NUL
	_ = r.repeat(r.ctx, leader.lately, func(ctx context.Context, id string) bool {
		ctx, cancel := context.WithTimeout(ctx, confirmLimit+2*r.cfg.Lag.Extra())
		defer cancel()
		r.detector.Calling()
		_, err := async.Wait(ctx, func(t *async.Task, done func(granter.Answer, error)) { r.startAt(t, id, nothing, done) })
		if err == nil {
			r.detector.Answered()
		}
		return err == nil
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiterFailed = false
}
