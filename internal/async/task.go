// Package async lets a call wait without a goroutine. A member forwards about a hundred thousand
// calls per second, and tens of thousands more may be waiting for a lease. A stack and a few contexts
// for each would cost more than the calls themselves.
//
// An asynchronous function has a name that begins with Start, and takes a [Task] and a callback named
// done. It follows these rules:
//
//   - It does not block.
//   - It calls done exactly once, before or after it returns, on any goroutine, with no lock held.
//   - It calls done soon after the task is canceled.
//
// done must not block either, because its goroutine also serves other calls. [Wait] calls an
// asynchronous function from blocking code, and [Task.Go] runs blocking code as a step of a task.
package async

import (
	"context"
	"sync"
)

// Task carries the cancellation of a call to the one step for which the call waits. Safe for concurrent use.
type Task struct {
	ctx context.Context

	mu    sync.Mutex
	cause error
	step  Canceller
}

// Canceller is a step of a task. Cancel does not block, and does nothing when the step is over.
type Canceller interface{ Cancel(cause error) }

// CancelFunc is a function as a Canceller.
type CancelFunc func(cause error)

// Cancel implements Canceller.
func (f CancelFunc) Cancel(cause error) { f(cause) }

// New returns a task with the values of ctx. Nobody waits for ctx: when it ends, the caller has to Cancel.
func New(ctx context.Context) *Task { return &Task{ctx: ctx} }

// Context returns the context that t was made with. Cancel does not end it.
func (t *Task) Context() context.Context { return t.ctx }

// Err returns why t was cancelled or its context has ended; nil before.
func (t *Task) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err()
}

func (t *Task) err() error {
	if t.cause == nil && t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	return t.cause
}

// Cancel cancels the present step and refuses later ones. The first cause counts. The caller must hold
// no lock, because done may be called meanwhile.
func (t *Task) Cancel(cause error) {
	t.mu.Lock()
	if t.cause == nil {
		t.cause = cause
	}
	step := t.step
	t.step = nil
	t.mu.Unlock()
	if step != nil {
		step.Cancel(cause)
	}
}

// Enter makes step the present one, or returns Err. Call it before the step can end, and under the lock
// that the step's Cancel takes: then no cancellation is lost, and none finds the step half begun.
func (t *Task) Enter(step Canceller) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.err()
	if err == nil {
		t.step = step
	}
	return err
}

// Child returns a task that is the present step of t, and that can be cancelled without t.
func (t *Task) Child() *Task {
	child := New(t.ctx)
	if err := t.Enter(child); err != nil {
		child.cause = err
	}
	return child
}

// Go runs f on a goroutine of its own, as the present step of t. Its context ends when t is cancelled.
func (t *Task) Go(f func(context.Context)) {
	ctx, cancel := context.WithCancelCause(t.ctx)
	if err := t.Enter(CancelFunc(cancel)); err != nil {
		cancel(err)
	}
	go func() { // whoever waits for done waits for this
		defer cancel(nil)
		f(ctx)
	}()
}

// Wait calls start and returns what done is called with. The task is cancelled when ctx ends.
func Wait[T any](ctx context.Context, start func(t *Task, done func(T, error))) (T, error) {
	call := &struct {
		Task
		result T
		err    error
		over   chan struct{}
	}{Task: Task{ctx: ctx}, over: make(chan struct{})}
	start(&call.Task, func(result T, err error) {
		call.result, call.err = result, err
		close(call.over)
	})
	select {
	case <-call.over:
	case <-ctx.Done():
		call.Cancel(context.Cause(ctx))
		<-call.over
	}
	return call.result, call.err
}
