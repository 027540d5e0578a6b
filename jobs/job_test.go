package jobs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// brokenStore fails to acquire the names that isBroken selects: for a minute as a database that is down, and then as one
// that lacks its table.
type brokenStore struct {
	jobs.Store
	isBroken func(name string) bool
	since    time.Time
}

func (s brokenStore) failure() error {
	if time.Since(s.since) < time.Minute {
		return fmt.Errorf("%w: connection refused", lease.ErrUnavailable)
	}
	return fmt.Errorf("%w: no such table", lease.ErrUnavailable)
}

func (s brokenStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if s.isBroken(name) {
		return lease.Grant{}, s.failure()
	}
	return s.Store.Acquire(ctx, name, owner, ttl)
}

func (s brokenStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	if s.isBroken(prefix) {
		return nil, s.failure()
	}
	return s.Store.List(ctx, prefix)
}

func TestRunner_LogsEachCauseOfAnOutage(t *testing.T) {
	cron := func(r *jobs.Runner, _ string) { r.Cron("work", "@every 1s", workFor(0)) }
	for message, c := range map[string]struct {
		isBroken func(string) bool
		register func(*jobs.Runner, string)
	}{
		"cannot read or write the job's record": {func(string) bool { return true }, cron},
		"cannot acquire the lease":              {func(name string) bool { return name == "work" }, cron},
	} {
		withService(t, func(t *testing.T, s *service) {
			s.wrap = func(store jobs.Store) jobs.Store { return brokenStore{store, c.isBroken, time.Now()} }
			s.startReplicas(1, c.register)
			time.Sleep(10 * time.Minute)
			s.mu.Lock()
			defer s.mu.Unlock()
			var got []string
			for line := range strings.Lines(s.log.String()) {
				if strings.Contains(line, message) {
					got = append(got, line)
				}
			}
			if len(got) != 2 || !strings.Contains(got[0], "connection refused") || !strings.Contains(got[1], "no such table") {
				t.Errorf("want %q once for each of the two causes, the log is:\n%s", message, &s.log)
			}
		})
	}
}
