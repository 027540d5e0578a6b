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
	r.Cron("nightly", "2:30", runUntilCanceled, jobs.Options{CatchUp: time.Millisecond}, jobs.Options{})
	r.Startup("migrate", "", runUntilCanceled)
	err := r.Run(t.Context())
	for _, want := range []string{
		`URL is "10.0.0.7:8080"`, "Margin is 1h", "Zone is UTC", "Attempts is -1", "no other job has", "function is <nil>",
		"do not end in /.job", "shards is 0", `expression is "2:30"`, "CatchUp is 1ms", "at most one Options", `version is ""`,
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
