package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Run acquires the lease job.Name, calls f, and releases the lease after f returns. It renews the
// lease in the background while f runs.
//
// Run waits while another owner holds the lease, and retries while the store is unavailable.
// [Job.NoWait] and [Job.MaxWait] limit the wait.
//
// The context passed to f is canceled when ctx is, and in the following cases, which
// [context.Cause] distinguishes:
//
//   - [*LostError]: the lease is lost, because the store refused a renewal or the deadline passed
//     on the local clock. Another replica may start at any moment.
//   - [*HandoverError]: an operator requested a handover. The lease is still held.
//   - [ErrClosed]: the store is closing and waits for jobs to stop (see [Drainer]). The lease is
//     still held.
//
// f must return promptly once its context is canceled. Run keeps renewing until f returns, so no other
// replica starts while f runs unless the lease is lost. If the process was paused, the cancellation
// can be late. [Grant.Check] is never late, so call it immediately before each action that requires
// the lease. When f returns or panics, Run cancels its context and releases the lease; a panic then
// continues.
//
// Run returns the error that prevented it from acquiring the lease, or else the error of f. If the
// lease was lost while f ran, the error matches [ErrLost], even if f returned nil. A failed release
// is not returned as an error, because the lease expires after its TTL. Failures of f, a lost lease
// and a failed release are reported to [Job.Logger] and [Job.Events]. The release records the
// [Outcome] of f.
//
// Run panics if f is nil, or if store is nil and [Job.Disabled] is not set.
func Run(ctx context.Context, store Store, job Job, f func(context.Context, Grant) error) error {
	r, err := newRunner(store, job, f)
	if err != nil {
		return err
	}
	defer r.close()
	return r.run(ctx).err
}

// RunLoop calls f whenever this replica holds the lease, until ctx ends. Use it for leader election
// and for work that should always be running on one replica. Each iteration acquires the lease,
// calls f and releases the lease as [Run] does. [Job.Pause] separates the iterations.
//
// The loop continues when f returns nil. It also continues, ignoring the error of f, when the lease
// was lost or handed over, or when f has failed [Job.MaxFailures] times under [Job.Retry]. After a
// handover, this replica waits for the new holder.
//
// When ctx ends, RunLoop returns nil, or the error of f if that is not the context's error. It
// returns earlier with any other error of f, with the error of an acquire that gave up
// ([Job.NoWait], [Job.MaxWait]), or with [ErrClosed] when the store closes.
//
// Each iteration has a higher token than the previous one, unless the store was recreated or rolled
// back, which [HoldAcquired] reports.
func RunLoop(ctx context.Context, store Store, job Job, f func(context.Context, Grant) error) error {
	r, err := newRunner(store, job.resumable(), f)
	if err != nil {
		return err
	}
	defer r.close()
	for {
		e := r.run(ctx)
		if over, err := e.last(ctx); over {
			return err
		}
		pause := r.job.Pause
		if e.gaveWay {
			pause = max(pause, r.job.standBack(e.result))
		}
		if err := r.job.idle(ctx, r.store, pause); err != nil {
			return err
		}
	}
}

// runner runs the tenures of one call.
type runner struct {
	store  Store
	job    Job
	f      func(context.Context, Grant) error
	events *eventQueue
	result *result // shared by the runners of one RunAll

	// pointless waits until f need not be called any more, and returns false when ctx
	// ended first. It is called while the lease is waited for. nil for Run.
	pointless func(ctx context.Context) bool

	// returnBy is when the call stops waiting for its release: the end of Job.MaxWait if
	// Once did not get to its function, and else zero.
	returnBy time.Time

	// last is the token of the tenure before. Its grant is over, also when the store
	// still gives it to its owner: its release may be under way (rules 11 and 15).
	last uint64
}

// end is how a tenure ended.
type end struct {
	result
	err    error
	began  bool  // f was called
	lost   bool  // while f ran
	asked  bool  // f was asked to hand the lease over
	closes error // why the store closes, nil if it does not
}

// last reports whether no tenure follows this one in a loop, and the error of the
// loop. A loss, a handover or giving way ends no loop.
func (e end) last(ctx context.Context) (over bool, err error) {
	gone := e.began && (e.lost || e.asked || e.gaveWay)
	switch {
	case ctx.Err() != nil:
		if !e.began || gone || errors.Is(e.err, ctx.Err()) || errors.Is(e.err, context.Cause(ctx)) {
			return true, nil
		}
		return true, e.err
	case e.closes != nil && e.err == nil:
		return true, e.closes
	}
	return e.err != nil && !gone, e.err
}

func newRunner(s Store, j Job, f func(context.Context, Grant) error) (*runner, error) {
	if f == nil {
		panic("lease: Run: the function is nil")
	}
	if s == nil && !j.Disabled {
		panic("lease: Run: the store is nil")
	}
	if j.Slots > 0 {
		s = slots{s, j.Slots}
	}
	r := &runner{store: s, job: j.withDefaults(), events: &eventQueue{job: j}, result: &result{}}
	r.f = r.attempts(f)
	err := j.Validate()
	if err == nil && !j.Disabled {
		err = guarantees(s, j.Require)
	}
	if err != nil {
		return nil, fmt.Errorf("run under lease %q: %w", j.Name, err)
	}
	return r, nil
}

// guarantees refuses a store that guarantees less than is required.
func guarantees(s Store, required Guarantee) error {
	var f Faults
	if has := s.Guarantee(); has < required {
		f.Add("Require", required, fmt.Sprintf("at most the store's guarantee (%v); use a store that is %v", has, required))
	}
	return f.Err()
}

func (r *runner) close() { r.events.wait() }

// run is one tenure.
func (r *runner) run(ctx context.Context) end {
	*r.result = result{}
	if r.job.Disabled {
		return r.runFree(ctx)
	}
	drain, release := register(r.store)
	defer release()
	g, err := r.acquire(ctx, drain)
	if err != nil {
		return end{err: err}
	}
	return r.runJob(ctx, g, drain)
}

// acquire returns a grant, or an error, also when the store is about to close.
func (r *runner) acquire(ctx, drain context.Context) (Grant, error) {
	waiting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(drain, func() { cancel(closing(r.job.Name, drain)) })()
	if err := closing(r.job.Name, drain); err != nil {
		cancel(err)
	}
	if waiting.Err() != nil {
		return Grant{}, fmt.Errorf("acquire lease %q: %w", r.job.Name, context.Cause(waiting))
	}
	var look sync.WaitGroup
	if r.pointless != nil {
		look.Go(func() {
			if r.pointless(waiting) {
				cancel(errBegun)
			}
		})
	}
	a := acquisition{runner: r}
	g, err := a.acquire(waiting)
	cancel(nil)
	look.Wait()
	return g, err
}

// runJob runs f under g. The lease is given back in a deferred call, so that a
// panic passes through with its stack.
func (r *runner) runJob(ctx context.Context, g Grant, drain context.Context) end {
	jobCtx, cancel := context.WithCancelCause(ctx)
	began := time.Now()
	t := newTenure(g, cancel)
	r.events.add(HoldEvent{Kind: HoldAcquired, Grant: g, Remaining: g.Remaining(), Err: r.follows(g.Token)})
	renewer := startRenewer(ctx, r.store, r.job, t, r.events)
	stop := context.AfterFunc(drain, func() { cancel(closing(r.job.Name, drain)) })
	returned := false
	defer func() {
		stop()
		cancel(nil) // what f left running ends before another owner begins
		t.jobDone()
		renewer.wait() // a renewal under way must not come after the release
		r.giveBack(ctx, drain, t, began.Add(r.job.AtLeast), returned)
	}()

	err := r.f(jobCtx, t.jobGrant())
	returned = true
	t.remaining() // ends t if the deadline has passed
	lost, asked, closes := t.lost(), t.handover(), closing(r.job.Name, drain)
	return end{
		result: *r.result, err: r.tenureError(ctx, err, lost, asked, closes), began: true,
		lost: lost != nil, asked: asked != nil, closes: closes,
	}
}

// follows notes the token of a new tenure. It returns an error when the token is
// smaller than the one before, which no store gives that has its memory (G2).
func (r *runner) follows(token uint64) (err error) {
	if token < r.last {
		err = fmt.Errorf("lease %q has token %d after %d: the store was recreated or rolled back; resources that check fencing tokens will reject this token until their highest seen token is reset",
			r.job.Name, token, r.last)
	}
	r.last = token
	return err
}

// tenureError is the error of a tenure in which f returned err.
func (r *runner) tenureError(ctx context.Context, err error, lost *LostError, asked *HandoverError, closes error) error {
	switch {
	case lost != nil && err == nil:
		return fmt.Errorf("run under lease %q: %w", r.job.Name, lost)
	case lost != nil && !errors.Is(err, ErrLost):
		return fmt.Errorf("%w; %w", lost, err)
	case closes != nil && ctx.Err() == nil && err != nil && !errors.Is(err, ErrClosed):
		return fmt.Errorf("%w; %w", closes, err)
	case asked != nil && ctx.Err() == nil && errors.Is(err, context.Canceled):
		return fmt.Errorf("%w; %w", asked, err)
	}
	return err
}

// runFree runs f without a lease.
func (r *runner) runFree(ctx context.Context) end {
	if ctx.Err() != nil {
		return end{err: fmt.Errorf("run %q: %w", r.job.Name, context.Cause(ctx))}
	}
	jobCtx, cancel := context.WithCancelCause(ctx)
	t := newTenure(Grant{Name: r.job.Name, Owner: r.job.Owner, TTL: r.job.TTL}, cancel)
	t.free = true
	g := t.latest()
	r.events.add(HoldEvent{Kind: HoldAcquired, Grant: g, Remaining: g.TTL})
	defer func() {
		cancel(nil)
		t.jobDone()
		r.events.add(HoldEvent{Kind: HoldReleased, Grant: g.WithOutcome(r.recorded())})
	}()
	err := r.f(jobCtx, t.jobGrant())
	return end{result: *r.result, err: err, began: true}
}
