package lease

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/renewal"
)

// renewer renews the grant of a tenure and ends the tenure at its deadline. It has no goroutine.
//
// Its own timer is always set, to the deadline at the latest, and is set again before the store is
// called. Neither a store that hangs nor another job can therefore keep the deadline from being seen.
//
// A renewal without a response after Job.callTimeout is repeated alongside and not cancelled: it may
// be stuck on a dead connection, but in a process that is short of CPU every attempt is slow.
type renewer struct {
	ctx     context.Context // has the values for renewals, and never ends
	starter renewal.Starter[Grant]
	job     Job
	tenure  *tenure
	events  *eventQueue
	work    sync.WaitGroup // counts one until stop has run, and one for each renewal in flight

	mu        sync.Mutex // keeps the events in order, too
	timer     *time.Timer
	flying    []*async.Task // the renewals in flight, the oldest first
	abandoned []*async.Task // the renewals that unlock has to cancel
	awaiting  bool          // the timer is set to the end of the latest renewal's patience
	failures  int           // renewals that have not worked since one did
	renewAt   time.Duration // the next renewal is due when this much remains
}

// maxFlying is how many renewals may be in flight. Each may hold a connection.
const maxFlying = 3

// A renewal waits in the store's schedule only if it is due within these bounds. The schedule is too coarse
// for a shorter wait, and during a longer one it would keep the memory of a job that has ended.
const (
	minScheduled = 100 * time.Millisecond
	maxScheduled = time.Minute
)

// startRenewer starts a renewer for a new tenure. It takes the values of ctx, not its end.
func startRenewer(ctx context.Context, s Store, j Job, t *tenure, events *eventQueue) *renewer {
	r := &renewer{ctx: context.WithoutCancel(ctx), starter: starterFor(s), job: j, tenure: t, events: events}
	remove := lookoutsOn(t.latest().clock()).add(r, r.lookEvery())
	r.work.Add(1)
	t.ended = func() {
		go func() { // t.mu is held here, and stop takes it
			defer r.work.Done()
			remove()
			r.stop()
		}()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	left := t.remaining()
	r.renewAt = r.nextRenewal(left)
	r.timer = time.AfterFunc(left-r.renewAt, r.renewIfDue)
	return r
}

// wait returns when the tenure is over and no call of the store is under way.
func (r *renewer) wait() { r.work.Wait() }

// stop stops the timer, ends the renewal that is under way and reports a loss.
func (r *renewer) stop() {
	r.mu.Lock()
	defer r.unlock()
	r.timer.Stop()
	r.abandon(len(r.flying))
	if lost := r.tenure.lost(); lost != nil {
		r.events.add(HoldEvent{Kind: HoldLost, Grant: r.tenure.latest(), Err: lost})
	}
}

// abandon gives up the n oldest renewals in flight. r.mu is held, and must be released with unlock.
func (r *renewer) abandon(n int) {
	r.abandoned = append(r.abandoned, r.flying[:n]...)
	r.flying = slices.Delete(r.flying, 0, n)
}

// unlock releases r.mu and then cancels the abandoned renewals, because canceling one may call handle.
func (r *renewer) unlock() {
	abandoned := r.abandoned
	r.abandoned = nil
	r.mu.Unlock()
	for _, attempt := range abandoned {
		attempt.Cancel(context.Canceled)
	}
}

// wake implements sleeper.
func (r *renewer) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil { // or else startRenewer has yet to read the clock
		r.timer.Reset(0)
	}
}

// plan sets the timer to the moment at which the time left has fallen to renewAt; with 0 that is the
// deadline. r.mu is held.
func (r *renewer) plan(left, renewAt time.Duration) {
	r.renewAt = max(renewAt, 0)
	r.timer.Reset(left - r.renewAt)
}

// planNext plans the renewal that follows a successful one. It falls on a tick with those of other jobs,
// so it is left to the store's schedule if there is one. r.mu is held.
func (r *renewer) planNext(left time.Duration) {
	renewAt := r.nextRenewal(left)
	wait := left - renewAt
	if r.starter.Schedule == nil || wait < minScheduled || wait > maxScheduled {
		r.plan(left, renewAt)
		return
	}
	r.renewAt = renewAt
	r.timer.Reset(left)
	r.starter.Schedule.After(wait, r.renewIfDue)
}

// renewIfDue is what the timer and the schedule call. A call at any other time is harmless.
func (r *renewer) renewIfDue() {
	attempt, timeout := r.begin()
	if attempt == nil {
		return
	}
	r.starter.Start(attempt, r.tenure.latest(), r.job.TTL, timeout, func(g Grant, err error) {
		defer r.work.Done()
		r.handle(attempt, g.WithMargin(r.job.Margin), err)
	})
}

// begin reads the clock, which ends the tenure at its deadline. If a renewal is due, begin returns
// its task and the time for which a response is useful, and the renewal counts as in flight.
func (r *renewer) begin() (attempt *async.Task, timeout time.Duration) {
	r.mu.Lock()
	defer r.unlock()
	left := r.tenure.remaining()
	if left <= 0 {
		return nil, 0
	}
	if left > r.renewAt {
		r.plan(left, r.renewAt)
		return nil, 0
	}
	patience := r.job.callTimeout()
	r.abandon(max(len(r.flying)+1-maxFlying, 0))
	if r.awaiting {
		late := fmt.Errorf("renew lease %q: %w: no response within %v: %w", r.tenure.latest().Name, ErrUnknownOutcome, patience, context.DeadlineExceeded)
		r.events.add(HoldEvent{Kind: HoldJeopardy, Grant: r.tenure.latest(), Remaining: left, Err: late})
	}
	r.plan(left, left-patience)
	r.awaiting = true
	r.work.Add(1)
	attempt = async.New(r.ctx)
	r.flying = append(r.flying, attempt)
	return attempt, min(maxFlying*patience, left)
}

// handle takes in the answer to a renewal. A refusal ends the tenure; any other
// error leaves the deadline where it was. It must not block: the store may call it on a goroutine that
// also delivers the responses of other jobs.
func (r *renewer) handle(attempt *async.Task, g Grant, err error) {
	r.mu.Lock()
	defer r.unlock()
	latest := len(r.flying) > 0 && r.flying[len(r.flying)-1] == attempt
	r.flying = slices.DeleteFunc(r.flying, func(other *async.Task) bool { return other == attempt })
	var left time.Duration
	if err == nil {
		left, err = r.tenure.renewed(g)
	}
	switch {
	case err == nil:
		r.failures, r.awaiting = 0, false
		if latest {
			r.abandon(len(r.flying))
		}
		r.planNext(left)
		r.events.add(HoldEvent{Kind: HoldRenewed, Grant: g, Remaining: left})
		if asked := r.tenure.askFor(g.Wanted()); asked != nil {
			r.events.add(HoldEvent{Kind: HoldHandover, Grant: g, Remaining: left, Err: asked})
		}
	case r.tenure.refused(err), !latest: // a later attempt has taken over
	default:
		if left = r.tenure.remaining(); left <= 0 {
			return
		}
		r.plan(left, left-backoff(r.failures, r.job.TTL))
		r.failures, r.awaiting = r.failures+1, false
		r.events.add(HoldEvent{Kind: HoldJeopardy, Grant: r.tenure.latest(), Remaining: left, Err: err})
	}
}

// lookEvery is the time between two looks at the holder's clock. With the default TTL it is one second, so
// that the look shares its wake-up with the periodic work of a node.
func (r *renewer) lookEvery() time.Duration { return min(r.job.TTL/15, time.Second) }

// nextRenewal returns the time that remains of a new grant when a third of it is used up, and a
// little more: by chance, so that leases which began together do not stay in step, and back to the
// last tick. What is renewed at one tick shares messages and confirm rounds, and wakes the process once.
func (r *renewer) nextRenewal(left time.Duration) time.Duration {
	third := r.job.usable() / 3
	at := r.job.usable() - third + rand.N(third/10+1)
	if took := r.job.usable() - left; took > third/5 { // so that the response, and not the request, comes then
		at += min(took, third/2)
	}
	return at + clock.SinceTick(time.Now().Add(left-at), min(r.job.TTL/40, time.Second/2))
}

// backoff returns the pause before the next call, after a number of failures.
func backoff(failures int, ttl time.Duration) time.Duration {
	first := min(ttl/50, 100*time.Millisecond)
	longest := min(ttl/10, 10*time.Second)
	d := min(first<<min(failures, 20), longest)
	return d/2 + rand.N(d/2+1)
}
