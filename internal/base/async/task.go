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

// Task passes the cancellation of a call to the step for which the call is currently waiting. It is safe for
// concurrent use.
type Task struct {
	ctx context.Context

	mu    sync.Mutex
	cause error
	step  Canceller
}

// Canceller is a step of a task. Cancel must not block, and does nothing if the step has finished.
type Canceller interface{ Cancel(cause error) }

// CancelFunc adapts a function to the Canceller interface.
type CancelFunc func(cause error)

// Cancel implements Canceller.
func (f CancelFunc) Cancel(cause error) { f(cause) }

// New returns a task with the values of ctx. The task does not watch ctx, so the caller must call Cancel when ctx
// ends.
func New(ctx context.Context) *Task { return &Task{ctx: ctx} }

// Context returns the context that t was created with. Cancel does not end it.
func (t *Task) Context() context.Context { return t.ctx }

// Err returns the cause if t was canceled or its context has ended, and otherwise nil.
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

// Cancel cancels the current step and rejects later ones. Only the first cause is kept. The caller must hold no lock,
// because done may run during the call.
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

// Enter makes step the current step of t. If t was already canceled, it returns t.Err() instead. Call Enter before the
// step can finish, while holding the lock that the step's Cancel method takes. This ensures that no cancellation is
// lost, and that Cancel never sees a half-started step.
func (t *Task) Enter(step Canceller) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.err()
	if err == nil {
		t.step = step
	}
	return err
}

// Child returns a task that is the current step of t, and that can be canceled without canceling t.
func (t *Task) Child() *Task {
	child := New(t.ctx)
	if err := t.Enter(child); err != nil {
		child.cause = err
	}
	return child
}

// Go runs f on a new goroutine, as the current step of t. The context of f ends when t is canceled.
func (t *Task) Go(f func(context.Context)) {
	ctx, cancel := context.WithCancelCause(t.ctx)
	if err := t.Enter(CancelFunc(cancel)); err != nil {
		cancel(err)
	}
	go func() { // the caller waits for this goroutine by waiting for done
		defer cancel(nil)
		f(ctx)
	}()
}

// Wait calls start, blocks until done is called, and returns its arguments. It cancels the task when ctx ends.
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
