package replica

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
)

// Result is the answer to an operation.
type Result struct {
	granter.Answer
	// Sent is the anchor of the attempt that was answered: what comes before it is no lease time
	// (rule 6). Zero for a Remote caller, who has its own.
	Sent lease.Anchor
}

// Caller says for whom an operation is carried out.
type Caller bool

const (
	// Local is this process.
	Local Caller = false
	// Remote is a client. It can ask another server, so its operation ends when no leader has been known
	// for some time.
	Remote Caller = true
)

// operation is a request on its way to the leader: one attempt after the other, with a pause between them.
type operation struct {
	r      *Replica
	task   *async.Task
	req    granter.Request
	caller Caller
	done   func(Result, error)

	sent      lease.Anchor
	started   time.Duration   // when a Remote operation started, on Config.Granter
	delay     time.Duration   // from then to the start of its latest attempt
	change    <-chan struct{} // Replica.changed when the attempt began
	pause     time.Duration   // before the next attempt
	failedAt  time.Time       // when an attempt last failed; zero if none has
	forwarded bool            // the latest attempt went to another server
	unknown   bool            // an attempt may have been carried out
	late      *time.Timer     // cancels a Remote operation that began after leader.outOfTouch was set

	// Guarded by Replica.mu.
	entry   *list.Element // in Replica.operations
	place   *list.Element // in Replica.waiters; nil while it is not queued
	attempt *async.Task   // the latest, which is cancelled when another server leads
}

// Start carries out req, and repeats it until there is an answer, t is cancelled or Config.Operating ends.
// It keeps the rules of package async. Refusals are errors of package lease.
func (r *Replica) Start(t *async.Task, req granter.Request, caller Caller, done func(Result, error)) {
	o := &operation{r: r, task: t, req: req, caller: caller, done: done, pause: firstPause}
	if caller == Remote && req.Verb == granter.Acquire {
		o.started = r.cfg.Granter()
	}
	r.mu.Lock()
	o.entry = r.operations.PushBack(o)
	if caller == Remote && r.leader.outOfTouch {
		o.late = time.AfterFunc(outOfTouch, func() { t.Cancel(context.DeadlineExceeded) })
	}
	r.mu.Unlock()
	if r.cfg.Operating.Err() != nil { // else endOperations finds it
		t.Cancel(context.Cause(r.cfg.Operating))
	}
	if req.Wait {
		o.queue()
		return
	}
	o.try()
}

// try makes an attempt.
func (o *operation) try() {
	r, attempt := o.r, o.task.Child()
	if attempt.Err() != nil {
		o.giveUp()
		return
	}
	r.mu.Lock()
	id := r.leader.lately()
	o.attempt, o.change = attempt, r.changed
	r.mu.Unlock()
	switch {
	case o.caller == Local:
		o.sent = lease.AnchorOn(r.cfg.Holder)
	case o.req.Verb == granter.Acquire && (o.req.Wait || !o.failedAt.IsZero()):
		o.delay = r.cfg.Granter() - o.started
	}
	o.forwarded = id != r.cfg.Self
	if o.forwarded && !o.req.Wait {
		r.detector.Calling()
	}
	r.startAt(attempt, id, o.req, o.tried)
}

// tried takes the outcome of an attempt.
func (o *operation) tried(a granter.Answer, err error) {
	switch verb := o.req.Verb; {
	case errors.Is(err, granter.ErrNotLeader):
		o.repeat()
	case errors.Is(err, lease.ErrUnknownOutcome) && verb != granter.Break: // a new holder is not to be broken too
		o.unknown = true
		o.repeat()
	case err != nil && o.unknown && (verb == granter.Put || verb == granter.Handover || !verb.Reads() && errors.Is(err, lease.ErrUnavailable)):
		// An earlier attempt may have written, handed over what was released since, or found room (G6).
		o.finish(Result{}, fmt.Errorf("%w: an earlier attempt may have taken effect, and the last one was refused: %v", lease.ErrUnknownOutcome, err))
	default:
		// A client counts from the moment it sent its request, and the leader reports the queue time of the
		// last attempt only. The time before that attempt is no lease time either: the attempt starts or
		// restarts the TTL. It is measured on a clock that never runs fast, so the client still stops first (G4).
		a.Parked += o.delay
		if o.forwarded {
			o.r.detector.Answered()
		}
		o.finish(Result{a, o.sent}, err)
	}
}

// repeat makes another attempt, in a while. An acquire that waits needs a pause of its own, and a
// goroutine for that, only when it keeps failing although admit finds that a leader serves.
func (o *operation) repeat() {
	keepsFailing := time.Since(o.failedAt) < 4*lastPause
	o.failedAt = time.Now()
	switch {
	case o.task.Err() != nil:
		o.giveUp()
	case o.req.Wait && !keepsFailing:
		o.queue()
	default:
		o.task.Go(func(ctx context.Context) {
			o.pause = pause(ctx, o.change, o.pause)
			if o.req.Wait {
				o.queue()
			} else {
				o.try()
			}
		})
	}
}

// giveUp ends an operation that was cancelled.
func (o *operation) giveUp() {
	kind := lease.ErrUnavailable
	if o.unknown && !o.req.Verb.Reads() {
		kind = lease.ErrUnknownOutcome
	}
	o.finish(Result{}, fmt.Errorf("%w: %s: %w", kind, o.r.trouble(), o.task.Err()))
}

func (o *operation) finish(result Result, err error) {
	if o.late != nil {
		o.late.Stop()
	}
	o.r.mu.Lock()
	o.r.operations.Remove(o.entry)
	o.r.mu.Unlock()
	o.done(result, err)
}

// cancelAndUnlock cancels the task that pick returns for each operation, if any, the oldest first. It is
// called with r.mu held and returns without it.
//
// Acquires that wait come last: the leader refuses a handover whose waiter leaves before it.
func (r *Replica) cancelAndUnlock(cause error, pick func(*operation) *async.Task) {
	var tasks, waiters []*async.Task
	for e := r.operations.Front(); e != nil; e = e.Next() {
		o := e.Value.(*operation)
		switch t := pick(o); {
		case t == nil:
		case o.req.Wait:
			waiters = append(waiters, t)
		default:
			tasks = append(tasks, t)
		}
	}
	r.mu.Unlock()
	for _, t := range append(tasks, waiters...) {
		t.Cancel(cause)
	}
}

// endOperations cancels all operations when Config.Operating ends.
func (r *Replica) endOperations() {
	<-r.cfg.Operating.Done()
	r.mu.Lock()
	r.cancelAndUnlock(context.Cause(r.cfg.Operating), func(o *operation) *async.Task { return o.task })
}
