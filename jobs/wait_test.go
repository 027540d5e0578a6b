package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// caller is a call of RunAndWait for the job "report", with its own connection to the store.
type caller struct {
	jobs.Store
	t      *testing.T
	cutOff atomic.Bool
	onPut  func(put func() error) error // replaces the first Put
	done   chan struct{}
	result jobs.Result
	err    error
}

func (c *caller) Get(ctx context.Context, name string) (lease.Record, error) {
	if c.cutOff.Load() {
		return lease.Record{}, lease.ErrUnavailable
	}
	return c.Store.Get(ctx, name)
}

func (c *caller) Put(ctx context.Context, g lease.Grant, data []byte) error {
	put := func() error { return c.Store.Put(ctx, g, data) }
	if onPut := c.onPut; onPut != nil {
		c.onPut = nil
		return onPut(put)
	}
	return put()
}

func (s *service) newCaller() *caller {
	return &caller{Store: s.store, t: s.t, done: make(chan struct{})}
}

// start calls RunAndWait with a limit of an hour, and with a clock that is behind those of the replicas.
func (c *caller) start(rerunAt ...time.Time) *caller {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Hour)
	ctx = jobrecord.WithClock(ctx, func() time.Time { return time.Now().Add(-500 * time.Millisecond) })
	go func() {
		defer close(c.done)
		defer cancel()
		c.result, c.err = jobs.RunAndWait(ctx, c, "report", rerunAt...)
	}()
	synctest.Wait()
	return c
}

// want waits for the call. It checks the outcome with its attempt, a part of the error, and which documented errors that matches.
func (c *caller) want(outcome, text string, matches ...error) {
	c.t.Helper()
	<-c.done
	if got := fmt.Sprintf("%s %d", c.result.Outcome, c.result.Attempt); got != outcome && (outcome != "" || c.result.Outcome != "") {
		c.t.Errorf("the result is %q, want %q; error: %v", got, outcome, c.err)
	}
	if (c.err == nil) != (text == "") || !strings.Contains(fmt.Sprint(c.err), text) {
		c.t.Errorf("the error is %v, want %q", c.err, text)
	}
	for _, target := range []error{context.DeadlineExceeded, lease.ErrUnavailable, lease.ErrUnknownOutcome, lease.ErrNotFound, lease.ErrInvalid} {
		if want := errors.Is(errors.Join(matches...), target); errors.Is(c.err, target) != want {
			c.t.Errorf("errors.Is(%q, %q) is not %v", c.err, target, want)
		}
	}
}

// startScript starts two replicas with the job "report". Each run takes 10 s, and fails if its letter in script is f.
func (s *service) startScript(schedule, script string, options jobs.Options) {
	var runs atomic.Int64
	s.startReplicas(2, func(r *jobs.Runner, _ string) {
		r.Cron("report", schedule, func(ctx context.Context, run *jobs.Run) error {
			n := int(runs.Add(1))
			if err := workFor(10*time.Second)(ctx, run); err != nil || n > len(script) || script[n-1] != 'f' {
				return err
			}
			return fmt.Errorf("error of run %d", n)
		}, options)
	})
}

func TestRunAndWait_IgnoresTheRunInProgress(t *testing.T) {
	for script, want := range map[string][2]string{"sf": {"failed 1", "error of run 2"}, "fs": {"succeeded 1", ""}} {
		withService(t, func(t *testing.T, s *service) {
			s.startScript("@yearly", script, jobs.Options{})
			s.must(jobs.Trigger(t.Context(), s.store, "report"))
			time.Sleep(5 * time.Second)
			first := s.newCaller().start()
			time.Sleep(time.Second)
			second := s.newCaller().start() // shares the run
			first.want(want[0], want[1])
			second.want(want[0], want[1])
			s.wantStatus("report", map[string]string{"sf": "failed {1 1 0 0 0}", "fs": "idle {1 1 0 0 0}"}[script])
		})
	}
}

func TestRunAndWait_FollowsItsRunToTheEnd(t *testing.T) {
	retried := jobs.Options{Attempts: 3, Backoff: time.Minute}
	command := func(f func(context.Context, jobs.Store, string) error) func(*service) {
		return func(s *service) { s.must(f(s.t.Context(), s.store, "report")) }
	}
	pause := command(func(ctx context.Context, s jobs.Store, name string) error { return jobs.Pause(ctx, s, name, 0) })
	stop, kill := func(s *service) { s.holder("report").stop() }, func(s *service) { s.holder("report").kill() }
	for name, c := range map[string]struct {
		script        string
		options       jobs.Options
		after         time.Duration
		event         func(*service)
		outcome, text string
	}{
		"attempts in a pause":      {"ff", retried, 5 * time.Second, pause, "succeeded 3", ""},
		"no attempt left":          {"fff", retried, 0, func(*service) {}, "failed 3", "error of run 3"},
		"restart":                  {"", jobs.Options{Restartable: true}, 5 * time.Second, stop, "succeeded 1", ""},
		"stop":                     {"", jobs.Options{}, 5 * time.Second, stop, "interrupted 1", "attempt 1 was interrupted on r"},
		"crash":                    {"", jobs.Options{}, 5 * time.Second, kill, "crashed 1", "died"},
		"attempt after a crash":    {"", retried, 5 * time.Second, kill, "succeeded 2", ""},
		"cancellation of the run":  {"", retried, 5 * time.Second, command(jobs.Cancel), "canceled 1", "was canceled"},
		"cancellation of attempts": {"f", retried, 30 * time.Second, command(jobs.Cancel), "failed 1", "error of run 1"},
		"another trigger succeeds": {"fsff", retried, 30 * time.Second, command(jobs.Trigger), "failed 3", "error of run 4"},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startScript("@yearly", c.script, c.options)
				call := s.newCaller().start()
				time.Sleep(c.after)
				c.event(s)
				call.want(c.outcome, c.text)
			})
		})
	}
}

func TestRunAndWait_RerunIgnoresEarlierRunsOfItsTime(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startScript("@daily", "fsff", jobs.Options{})
		sleepUntil(day + time.Minute)
		at := s.status("report").LastFailure.ScheduledAt
		s.newCaller().start(time.Time{}).want("succeeded 1", "")
		s.newCaller().start(at).want("failed 1", "error of run 3")
		s.stopAll()
		call := s.newCaller().start(at)
		s.must(jobs.Cancel(t.Context(), s.store, "report"))
		call.want("", "the request was dropped")
	})
}

func TestRunAndWait_ReportsADismissal(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startScript("@daily", "f", jobs.Options{})
		sleepUntil(day + time.Minute)
		s.stopAll()
		call := s.newCaller().start(time.Time{})
		_, err := jobs.Dismiss(t.Context(), s.store, "report", time.Time{})
		s.must(err)
		call.want("", "the request was dropped")
	})
}

func TestRunAndWait_RequestStandsWhenTheTimeIsUp(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startScript("@yearly", "f", jobs.Options{Attempts: 2, Backoff: 2 * time.Hour})
		s.newCaller().start().want("", "the request stands; the run starts again after attempt 1 failed", context.DeadlineExceeded)
		s.stopAll()
		s.newCaller().start().want("", "the request stands; no replica has started", context.DeadlineExceeded)
		call := s.newCaller().start()
		call.cutOff.Store(true)
		call.want("", "the request stands; the job's record cannot be read", context.DeadlineExceeded)
		if !s.status("report").Triggered {
			t.Error("the request is gone")
		}
	})
}

// The caller is cut off while the job runs every minute. The last success and the last failure outlast the recent results.
func TestRunAndWait_AfterAnOutage(t *testing.T) {
	const lost = "no longer shows"
	for name, c := range map[string]struct {
		script        string
		outage        time.Duration
		outcome, text string
	}{
		"short":                          {"ff", 5 * time.Minute, "failed 2", "error of run 2"},
		"success is the last one":        {"s" + strings.Repeat("f", 99), 20 * time.Minute, "succeeded 1", ""},
		"success is gone":                {"s", 20 * time.Minute, "", lost},
		"only the first attempt is left": {"fs", 20 * time.Minute, "", lost},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.startScript("* * * * *", c.script, jobs.Options{Attempts: 2})
				call := s.newCaller().start()
				call.cutOff.Store(true)
				time.Sleep(c.outage)
				call.cutOff.Store(false)
				call.want(c.outcome, c.text, map[string]error{lost: lease.ErrUnknownOutcome}[c.text])
			})
		})
	}
}

func TestRunAndWait_RequestsOneRunDespiteAnUnknownOutcome(t *testing.T) {
	for _, rerunAt := range [][]time.Time{nil, {time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)}} {
		for _, isStored := range []bool{false, true} {
			for _, outage := range []time.Duration{0, 5 * time.Second, time.Minute} { // the run waits, is in progress, or has ended
				withService(t, func(t *testing.T, s *service) {
					s.startScript("@yearly", "", jobs.Options{})
					call := s.newCaller()
					call.onPut = func(put func() error) error {
						if isStored {
							s.must(put())
						}
						call.cutOff.Store(true)
						return lease.ErrUnknownOutcome
					}
					call.start(rerunAt...)
					time.Sleep(outage)
					call.cutOff.Store(false)
					call.want("succeeded 1", "")
					time.Sleep(time.Minute)
					s.wantStatus("report", "idle {1 0 0 0 0}")
				})
			}
		}
	}
}

func TestRunAndWait_SaysWhetherItHasRequestedARun(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startScript("* * * * *", "", jobs.Options{})
		call := s.newCaller()
		call.cutOff.Store(true)
		call.start().want("", "unavailable", context.DeadlineExceeded, lease.ErrUnavailable)

		loseResponse := func() *caller {
			call := s.newCaller()
			call.onPut = func(put func() error) error {
				call.cutOff.Store(true)
				return errors.Join(put(), lease.ErrUnknownOutcome)
			}
			return call.start()
		}
		time.Sleep(30 * time.Second)
		loseResponse().want("", "may have been requested", context.DeadlineExceeded, lease.ErrUnknownOutcome)
		call = loseResponse()
		time.Sleep(20 * time.Minute)
		call.cutOff.Store(false)
		call.want("", "no longer shows", lease.ErrUnknownOutcome)
	})
}

func TestRunAndWait_JobIsForgotten(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startScript("@yearly", "", jobs.Options{})
		s.stopAll()
		call := s.newCaller().start()
		s.must(jobs.Forget(t.Context(), s.store, "report"))
		call.want("", "no longer shows", lease.ErrUnknownOutcome)
	})
}

func TestRunAndWait_RestoreSkipsTheRequest(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startScript("@yearly", "", jobs.Options{})
		s.stopAll()
		call := s.newCaller().start()
		time.Sleep(time.Minute)
		g, err := s.store.Acquire(t.Context(), "report/.job", "restore", time.Second)
		s.must(err)
		stored, err := s.store.Get(t.Context(), g.Name)
		s.must(err)
		s.must(s.store.Put(t.Context(), g, jobrecord.RestoreMode{}.Apply(g.Name, stored.Data, time.Now())))
		s.startScript("@yearly", "", jobs.Options{})
		call.want("skipped 0", "the store was restored")
	})
}

func TestRunAndWait_RejectsMistakesAtOnce(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.newCaller().start().want("", "no runner has registered", lease.ErrNotFound)
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Loop("report", runUntilCanceled) })
		s.newCaller().start().want("", "a cron job", lease.ErrInvalid)
		s.newCaller().start(time.Now(), time.Now()).want("", "at most one", lease.ErrInvalid)
	})
}
