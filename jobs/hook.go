package jobs

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// lateHookInterval limits the errors about the hooks of one job, which may be slow after every run of every shard.
const lateHookInterval = 6 * time.Hour

// resultHook is a hook of Runner.OnResult.
type resultHook func(name, kind string, result Result, err error)

// funcName returns the name by which a stack trace shows h.
func (h resultHook) funcName() string { return runtime.FuncForPC(reflect.ValueOf(h).Pointer()).Name() }

// callHook passes o to a hook, and logs a panic. It waits without a limit, because a hook may clean up after an attempt, so the
// next one must not start beside it. It logs once that the hook holds up work.
func (j *job) callHook(ctx context.Context, hook resultHook, o outcome) {
	logError := func(message string, attrs ...any) {
		attrs = append([]any{"hook", hook.funcName(), "outcome", o.Outcome}, attrs...)
		j.config.Logger.Error(message, j.runAttrs(o.periodStart, o.ScheduledAt, attrs...)...)
	}
	done := make(chan struct{})
	go func() { // on its own goroutine, so that runtime.Goexit does not end the job
		defer close(done)
		aborted := errors.New("the hook called runtime.Goexit")
		defer func() {
			if value := recover(); value != nil {
				aborted = fmt.Errorf("panic: %v", value)
			}
			if aborted != nil {
				logError("a hook of OnResult has panicked", "error", aborted, "stack", string(debug.Stack()))
			}
		}()
		hook(j.name, j.kind, o.Result, o.err)
		aborted = nil
	}()
	check := time.NewTicker(jobrecord.OverdueAfter)
	defer check.Stop()
	for {
		select {
		case <-done:
			return
		case <-check.C:
			if j.hasLateWork(jobrecord.Now(ctx)) && j.claimHookReport() {
				logError("a hook of OnResult has not returned, and the job waits for it")
				check.Stop()
			}
		}
	}
}

// claimHookReport reports whether a hook that holds up the job may be logged now. If so, it counts that as done.
func (j *job) claimHookReport() bool {
	last, now := j.lateHookAt.Load(), time.Now()
	return (last == nil || now.Sub(*last) >= lateHookInterval) && j.lateHookAt.CompareAndSwap(last, &now)
}

// hasLateWork reports whether a hook that has run for jobrecord.OverdueAfter is in the way of the job. It need not be, because
// a cron job has time between its runs, and any job can be paused.
func (j *job) hasLateWork(now time.Time) bool {
	seen := j.feed.latest.Load()
	if seen == nil {
		return j.kind != KindCron
	}
	r, err := seen.decode()
	if err != nil {
		return j.kind != KindCron
	}
	isPaused := r.Pause.Active(now)
	if j.kind != KindCron {
		return !isPaused
	}
	isLate := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) > jobrecord.OverdueAfter }
	hasStarted := r.Current != nil && r.Current.Replica == j.config.Replica // its function is called after the hook
	hasLateTime := !isPaused && !r.Next.IsZero() && isLate(r.Next.Add(r.Offset()))
	hasLateTask := slices.ContainsFunc(r.Tasks, func(t jobrecord.Task) bool { return isLate(t.At) && (t.Manual || !isPaused) })
	hasLateRange := slices.ContainsFunc(slices.Concat(r.Backfill, r.Unfinished), func(g Range) bool { return isLate(g.Rerun) })
	return hasStarted || hasLateTime || hasLateTask || hasLateRange
}
