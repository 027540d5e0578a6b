package lease

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
)

// renewer renews the grant of a tenure and ends the tenure at its deadline. It is one timer,
// and a goroutine only while a renewal is in flight. The timer is set before the store is called,
// so that a store that hangs does not keep the deadline from being seen.
//
// A renewal without a response after Job.callTimeout is repeated alongside and not cancelled: it may
// be stuck on a dead connection, but in a process that is short of CPU every attempt is slow.
type renewer struct {
	ctx    context.Context // has the values for renewals, and never ends
	store  Store
	job    Job
	tenure *tenure
	events *eventQueue
	work   sync.WaitGroup // counts one until stop has run, and one for each renewal in flight

	mu       sync.Mutex // keeps the events in order, too
	timer    *time.Timer
	flying   []*renewal    // the renewals in flight, the oldest first
	awaiting bool          // the timer is set to the end of the latest renewal's patience
	failures int           // renewals that have not worked since one did
	renewAt  time.Duration // the next renewal is due when this much remains
}

// maxFlying is how many renewals may be in flight. Each may hold a connection.
const maxFlying = 3

// renewal is one attempt.
type renewal struct{ cancel context.CancelFunc }

// startRenewer starts a renewer for a new tenure. It takes the values of ctx, not its end.
func startRenewer(ctx context.Context, s Store, j Job, t *tenure, events *eventQueue) *renewer {
	r := &renewer{ctx: context.WithoutCancel(ctx), store: s, job: j, tenure: t, events: events}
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
	defer r.mu.Unlock()
	r.timer.Stop()
	r.abandon(len(r.flying))
	if lost := r.tenure.lost(); lost != nil {
		r.events.add(HoldEvent{Kind: HoldLost, Grant: r.tenure.latest(), Err: lost})
	}
}

// abandon cancels the n oldest renewals in flight. r.mu is held.
func (r *renewer) abandon(n int) {
	for _, old := range r.flying[:n] {
		old.cancel()
	}
	r.flying = slices.Delete(r.flying, 0, n)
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

// renewIfDue is what the timer calls.
func (r *renewer) renewIfDue() {
	growStack(-1)
	if ctx, attempt := r.begin(); attempt != nil {
		defer r.work.Done()
		g, err := r.store.Renew(ctx, r.tenure.latest(), r.job.TTL)
		r.handle(attempt, g.WithMargin(r.job.Margin), err)
	}
}

// begin reads the clock, which ends the tenure at its deadline. If a renewal is due, begin returns
// its context, and the renewal counts as under way.
func (r *renewer) begin() (context.Context, *renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := r.tenure.remaining()
	if left <= 0 {
		return nil, nil
	}
	if left > r.renewAt {
		r.plan(left, r.renewAt)
		return nil, nil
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
	ctx, cancel := context.WithTimeout(r.ctx, min(maxFlying*patience, left))
	attempt := &renewal{cancel}
	r.flying = append(r.flying, attempt)
	return ctx, attempt
}

// handle takes in the answer to a renewal. A refusal ends the tenure; any other
// error leaves the deadline where it was.
func (r *renewer) handle(attempt *renewal, g Grant, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	attempt.cancel()
	latest := len(r.flying) > 0 && r.flying[len(r.flying)-1] == attempt
	r.flying = slices.DeleteFunc(r.flying, func(other *renewal) bool { return other == attempt })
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
		r.plan(left, r.nextRenewal(left))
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

// lookEvery is the time between two looks at the holder's clock.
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

// growStack(-1) gives a new goroutine a stack of 16 kB in one step. Growing costs by the number
// of frames on the stack: deep inside a store it would cost more than the renewal itself.
//
//go:noinline
func growStack(i int) byte {
	if i < 0 {
		return 0
	}
	var frame [9 << 10]byte
	return frame[i]
}
