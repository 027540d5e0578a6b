package lease

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// renewer renews the grant of a tenure and ends the tenure at its deadline. It is
// one goroutine, and one more while a renewal is under way, so that a store that
// hangs does not keep the deadline from being seen.
type renewer struct {
	store  Store
	job    Job
	tenure *tenure
	events *eventQueue

	ctx    context.Context // of renewals; the caller's cancellation does not reach it
	cancel context.CancelFunc
	work   sync.WaitGroup

	failures int           // renewals that have not worked since one did
	renewAt  time.Duration // the next renewal is due when this much remains
	answers  chan answer
	busy     bool // a renewal is under way
}

type answer struct {
	grant Grant
	err   error
}

// startRenewer starts a renewer. It takes the values of ctx, not its end.
func startRenewer(ctx context.Context, s Store, j Job, t *tenure, events *eventQueue) *renewer {
	r := &renewer{store: s, job: j, tenure: t, events: events, answers: make(chan answer, 1)}
	r.ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	r.renewAt = r.nextRenewal()
	r.work.Go(r.run)
	return r
}

// wait returns when the tenure is over and no call of the store is under way.
func (r *renewer) wait() { r.work.Wait() }

func (r *renewer) run() {
	timer := time.NewTimer(r.tenure.remaining())
	defer timer.Stop()
	for {
		left := r.tenure.remaining()
		if left <= 0 {
			r.stop()
			return
		}
		if !r.busy && left <= r.renewAt {
			r.renew(left)
		}
		// Timers stand still in a suspend, and know nothing of a wall clock that is
		// set: whoever slept until the deadline would see it late (rule 8).
		pause := min(left, r.lookEvery()-sinceTick(time.Now(), r.lookEvery()))
		if !r.busy {
			pause = min(pause, left-r.renewAt)
		}
		timer.Reset(pause)
		select {
		case <-timer.C:
		case a := <-r.answers:
			r.busy = false
			r.handle(a)
		case <-r.tenure.ended:
			r.stop()
			return
		}
	}
}

// stop reports a loss, and ends the renewal that is under way.
func (r *renewer) stop() {
	if lost := r.tenure.lost(); lost != nil {
		r.events.add(HoldEvent{Kind: HoldLost, Grant: r.tenure.latest(), Err: lost})
	}
	r.cancel()
}

// renew starts one renewal.
func (r *renewer) renew(left time.Duration) {
	r.busy = true
	r.work.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, min(r.job.callTimeout(), left))
		defer cancel()
		g, err := r.store.Renew(ctx, r.tenure.latest(), r.job.TTL)
		r.answers <- answer{g.WithMargin(r.job.Margin), err}
	})
}

// handle takes in the answer to a renewal. A refusal ends the tenure; any other
// error leaves the deadline where it was.
func (r *renewer) handle(a answer) {
	if a.err == nil {
		a.err = r.tenure.renewed(a.grant)
	}
	switch {
	case a.err == nil:
		r.failures = 0
		r.renewAt = r.nextRenewal()
		r.events.add(HoldEvent{Kind: HoldRenewed, Grant: a.grant, Remaining: a.grant.Remaining()})
		if asked := r.tenure.askFor(a.grant.Wanted()); asked != nil {
			r.events.add(HoldEvent{Kind: HoldHandover, Grant: a.grant, Remaining: a.grant.Remaining(), Err: asked})
		}
	case r.tenure.refused(a.err):
	default:
		left := r.tenure.remaining()
		if left <= 0 {
			return
		}
		r.renewAt = left - backoff(r.failures, r.job.TTL)
		r.failures++
		r.events.add(HoldEvent{Kind: HoldJeopardy, Grant: r.tenure.latest(), Remaining: left, Err: a.err})
	}
}

// lookEvery is the time between two looks at the holder's clock.
func (r *renewer) lookEvery() time.Duration { return min(r.job.TTL/20, time.Second) }

// nextRenewal returns the time that remains of a new grant when a third of it is used up, and a
// little more: by chance, so that leases which began together do not stay in step, and back to the
// last tick. What is renewed at one tick shares messages and confirm rounds, and wakes the process once.
func (r *renewer) nextRenewal() time.Duration {
	third := r.job.usable() / 3
	at := r.job.usable() - third + rand.N(third/10+1)
	return at + sinceTick(time.Now().Add(r.tenure.remaining()-at), r.lookEvery()/2)
}

// tickOffset keeps the ticks of this process apart from those of others.
var tickOffset = rand.N(time.Second)

// sinceTick returns how long before t the last of this process's ticks is, which are so far apart.
// No deadline rests on them.
func sinceTick(t time.Time, apart time.Duration) time.Duration {
	return time.Duration(uint64(t.UnixNano()+int64(tickOffset)) % uint64(apart))
}

// backoff returns the pause before the next call, after a number of failures.
func backoff(failures int, ttl time.Duration) time.Duration {
	first := min(ttl/50, 100*time.Millisecond)
	longest := min(ttl/10, 10*time.Second)
	d := min(first<<min(failures, 20), longest)
	return d/2 + rand.N(d/2+1)
}
