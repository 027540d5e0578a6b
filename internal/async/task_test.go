package async

import (
	"context"
	"errors"
	"testing"
)

var errWhy = errors.New("why")

func TestTask_CancelsOnlyThePresentStepAndOnlyOnce(t *testing.T) {
	task, calls := New(t.Context()), 0
	_ = task.Enter(CancelFunc(func(error) { t.Error("a step that is over was cancelled") }))
	_ = task.Enter(CancelFunc(func(error) { calls++ }))
	task.Cancel(errWhy)
	task.Cancel(context.Canceled)
	if err := task.Enter(CancelFunc(nil)); calls != 1 || err != errWhy || task.Child().Err() != errWhy {
		t.Errorf("%d cancellations, then a step got %v and a child %v", calls, err, task.Child().Err())
	}
}

func TestTask_OutlivesItsChild(t *testing.T) {
	task := New(t.Context())
	if task.Child().Cancel(errWhy); task.Err() != nil {
		t.Errorf("got %v", task.Err())
	}
}

// Wherever among the steps a context ends, the last of them hears of it.
func TestWait_LosesNoCancellation(t *testing.T) {
	for range 1000 {
		ctx, cancel := context.WithCancelCause(t.Context())
		go cancel(errWhy)
		_, err := Wait(ctx, func(task *Task, done func(int, error)) {
			task.Go(func(context.Context) {
				if err := task.Child().Enter(CancelFunc(func(cause error) { done(0, cause) })); err != nil {
					done(0, err)
				}
			})
		})
		if err != errWhy {
			t.Fatalf("got %v", err)
		}
	}
}
