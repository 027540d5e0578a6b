package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestRunner_ReportsEveryMistakeAtOnce(t *testing.T) {
	store := memstore.New()
	defer store.Close()
	r := jobs.New(store, jobs.Config{URL: "10.0.0.7:8080", Margin: time.Hour})
	r.Loop("poller", runUntilCanceled, jobs.Options{Zone: time.UTC, Attempts: -1})
	r.Loop("poller", nil)
	r.Shards("mail/.job", 0, runUntilCanceled)
	r.Loop("mail/.end", runUntilCanceled)
	r.Cron("nightly", "2:30", runUntilCanceled, jobs.Options{CatchUp: time.Millisecond}, jobs.Options{})
	r.Startup("migrate", "", runUntilCanceled)
	err := r.Run(t.Context())
	for _, want := range []string{
		`URL is "10.0.0.7:8080"`, "Margin is 1h", "Zone is UTC", "Attempts is -1", "no other job has", "function is <nil>",
		`name is "mail/.job"`, `name is "mail/.end"`, "end in neither /.job nor /.end",
		"shards is 0", `expression is "2:30"`, "CatchUp is 1ms", "at most one Options", `version is ""`,
	} {
		if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

func TestRunner_EndsWhenTheStoreRejectsItsTTL(t *testing.T) {
	for kind, register := range registerByKind {
		withService(t, func(t *testing.T, s *service) {
			r := jobs.New(s.store, jobs.Config{TTL: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
			register(r, runUntilCanceled)
			if err := r.Run(t.Context()); !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("%s: %v", kind, err)
			}
		})
	}
}

func TestRunner_EndsWithItsContextOrItsStore(t *testing.T) {
	for kind, register := range registerByKind {
		withAndWithoutWatch(t, func(t *testing.T, s *service) {
			s.startReplicas(3, func(r *jobs.Runner, _ string) { register(r, runUntilCanceled) })
			time.Sleep(2 * time.Minute)
			s.replicas[0].stop()
			if err := s.replicas[0].err; err != nil {
				t.Errorf("%s, after the context ended: %v", kind, err)
			}
			s.must(s.store.Close())
			for _, r := range s.replicas[1:] {
				<-r.done
				if !errors.Is(r.err, lease.ErrClosed) {
					t.Errorf("%s, after the store closed: %v", kind, r.err)
				}
			}
		})
	}
}

// A service with "go r.Run(ctx)" discards the error, so only the log can say why its jobs do not run.
func TestRunner_LogsWhyNoJobRuns(t *testing.T) {
	giveUp := func(context.Context, *jobs.Run) error { return jobs.Permanent(errors.New("no such table")) }
	for want, c := range map[string]struct {
		ttl      time.Duration
		register func(*jobs.Runner)
	}{
		"every 5m":      {register: func(r *jobs.Runner) { r.Cron("digest", "every 5m", workFor(0)) }},
		"0 2 31 2 *":    {register: func(r *jobs.Runner) { r.Cron("digest", "0 2 31 2 *", workFor(0)) }},
		"no such table": {register: func(r *jobs.Runner) { r.Startup("migrate", "v1", giveUp) }},
		"100ms":         {ttl: 100 * time.Millisecond, register: func(*jobs.Runner) {}},
	} {
		withService(t, func(t *testing.T, s *service) {
			s.config.TTL = c.ttl
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Cron("sync", "@every 1m", workFor(0))
				c.register(r)
			})
			<-s.replicas[0].done
			_, line, _ := strings.Cut(s.log.String(), `level=ERROR msg="this replica runs no jobs"`)
			if s.replicas[0].err == nil || !strings.Contains(line, want) {
				t.Errorf("want %q; got the error %v, and the log:\n%s", want, s.replicas[0].err, &s.log)
			}
		})
	}
}

// A worker that runs for a limited time ends by a deadline.
func TestRunner_LogsNoIntendedEnd(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		register := func(r *jobs.Runner, _ string) {
			r.Cron("sync", "*/10 * * * *", workFor(0))
			r.Loop("poller", runUntilCanceled)
			r.Shards("mail", 4, runUntilCanceled)
		}
		limited := jobs.New(s.store, jobs.Config{Logger: slog.New(slog.NewTextHandler(s, nil))})
		register(limited, "")
		ctx, cancel := context.WithTimeout(t.Context(), 14*time.Minute)
		defer cancel()
		s.must(limited.Run(ctx))

		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("sync", "*/10 * * * *", workFor(0)) })
		if err := s.replicas[0].runner.Run(t.Context()); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("a second call of Run: %v", err)
		}
		s.must(s.store.Close())
		<-s.replicas[0].done
		s.wantNoWarnings()
	})
}

// closingStore is a lease.Drainer, like a node.
type closingStore struct {
	*memstore.Store
	drain context.Context
}

func (s closingStore) Hold() (context.Context, func()) { return s.drain, func() {} }

func TestRunner_RecordsTheOutcomeWhileItsNodeCloses(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		drain, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		r := jobs.New(closingStore{s.store, drain}, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		r.Cron("job", "* * * * *", runUntilCanceled)
		if err := r.Run(t.Context()); !errors.Is(err, lease.ErrClosed) {
			t.Errorf("Run: %v", err)
		}
		s.wantStatus("job", "failed {0 0 1 0 0}")
	})
}

func TestRun_RejectsAZeroRunner(t *testing.T) {
	if err := new(jobs.Runner).Run(t.Context()); !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
}
