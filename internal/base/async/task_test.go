package async

import (
	"context"
	"errors"
	"testing"
)

var errCause = errors.New("why")

func TestTask_CancelsOnlyTheCurrentStepAndOnlyOnce(t *testing.T) {
	task, calls := New(t.Context()), 0
	_ = task.Enter(CancelFunc(func(error) { t.Error("a step that is over was canceled") }))
	_ = task.Enter(CancelFunc(func(error) { calls++ }))
	task.Cancel(errCause)
	task.Cancel(context.Canceled)
	if err := task.Enter(CancelFunc(nil)); calls != 1 || err != errCause || task.Child().Err() != errCause {
		t.Errorf("%d cancellations, then a step got %v and a child %v", calls, err, task.Child().Err())
	}
}

func TestTask_OutlivesItsChild(t *testing.T) {
	task := New(t.Context())
	task.Child().Cancel(errCause)
	if task.Err() != nil {
		t.Errorf("got %v", task.Err())
	}
}

// The last step sees the cancellation, whichever step is running when the context ends.
func TestWait_LosesNoCancellation(t *testing.T) {
	for range 1000 {
		ctx, cancel := context.WithCancelCause(t.Context())
		go cancel(errCause)
		_, err := Wait(ctx, func(task *Task, done func(int, error)) {
			task.Go(func(context.Context) {
				if err := task.Child().Enter(CancelFunc(func(cause error) { done(0, cause) })); err != nil {
					done(0, err)
				}
			})
		})
		if err != errCause {
			t.Fatalf("got %v", err)
		}
	}
}
