package gocronlease

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// textLog is the output of one logger. Read it only after the jobs have stopped.
type textLog struct{ strings.Builder }

func (l *textLog) newLogger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// assertLines checks that the log has n lines, which all contain text.
func (l *textLog) assertLines(t *testing.T, n int, text string) {
	t.Helper()
	if s := l.String(); strings.Count(s, "\n") != n || strings.Count(s, text) != n {
		t.Errorf("want %d lines with %q, got:\n%s", n, text, s)
	}
}

// refusingStore answers acquires and reads with err.
type refusingStore struct {
	*memstore.Store
	err error
}

func (s refusingStore) Acquire(context.Context, string, string, time.Duration) (lease.Grant, error) {
	return lease.Grant{}, s.err
}

func (s refusingStore) Get(context.Context, string) (lease.Record, error) {
	return lease.Record{}, s.err
}

var nightly = gocron.CronJob("0 3 * * *", false)

// startReplica starts a scheduler as the package comment does, without a listener for errors. Each run takes a minute.
func startReplica(t *testing.T, option gocron.SchedulerOption, when gocron.JobDefinition, names ...string) gocron.Scheduler {
	s := startScheduler(t, option)
	for _, name := range names {
		if _, err := s.NewJob(when, gocron.NewTask(time.Sleep, time.Minute), gocron.WithName(name)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// forEachLockerForm runs test with and without slots. The Locker of c logs to log.
func forEachLockerForm(t *testing.T, test func(t *testing.T, s *memstore.Store, c LockerConfig, log *textLog)) {
	nightlySlot := Nearest(time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC), 24*time.Hour)
	for form, slot := range map[string]func(time.Time) time.Time{"plain": nil, "slot": nightlySlot} {
		t.Run(form, func(t *testing.T) {
			withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
				log := new(textLog)
				test(t, s, LockerConfig{Job: lease.Job{Logger: log.newLogger()}, Slot: slot}, log)
			})
		})
	}
}

func TestLocker_LogsEachNightThatTheStoreCosts(t *testing.T) {
	for cause, wrap := range map[string]func(*memstore.Store) lease.Store{
		"not allowed": func(s *memstore.Store) lease.Store { return refusingStore{s, &lease.DeniedError{}} },
		"unavailable": func(s *memstore.Store) lease.Store { return refusingStore{s, lease.ErrUnavailable} },
		"unknown":     func(s *memstore.Store) lease.Store { return unresponsiveStore{s} },
	} {
		t.Run(cause, func(t *testing.T) {
			forEachLockerForm(t, func(t *testing.T, s *memstore.Store, c LockerConfig, log *textLog) {
				replica := startReplica(t, gocron.WithDistributedLocker(mustNewLocker(t, wrap(s), c)), nightly, "invoices")
				time.Sleep(7 * 24 * time.Hour)
				shutdown(t, replica)
				log.assertLines(t, 7, cause)
			})
		})
	}
}

func TestLocker_AnOutageDoesNotFloodTheLog(t *testing.T) {
	forEachLockerForm(t, func(t *testing.T, s *memstore.Store, c LockerConfig, log *textLog) {
		locker := mustNewLocker(t, refusingStore{s, lease.ErrUnavailable}, c)
		lockEachSecond := func(key func(second int) string) {
			log.Reset()
			for second := range 180 {
				_, err := locker.Lock(bg, key(second))
				assertErrorIs(t, err, lease.ErrUnavailable)
				time.Sleep(time.Second)
			}
		}
		lockEachSecond(func(second int) string { return fmt.Sprint("job", second%2) })
		log.assertLines(t, 3*2, "skips the run")
		lockEachSecond(func(second int) string { return fmt.Sprint("reminder/", second) })
		log.assertLines(t, 3*maxKeysPerWindow, "skips the run")
	})
}

// A deferred Close of the store often runs before the scheduler shuts down.
func TestHealthyReplicasLogNothing(t *testing.T) {
	forEachLockerForm(t, func(t *testing.T, s *memstore.Store, c LockerConfig, log *textLog) {
		var replicas []gocron.Scheduler
		for range 3 {
			replicas = append(replicas, startReplica(t, gocron.WithDistributedLocker(mustNewLocker(t, s, c)), nightly, "invoices"))
		}
		time.Sleep(3 * 24 * time.Hour)
		job := lease.Job{Name: "cron", Logger: c.Job.Logger}
		leader := mustNewElector(t, s, job)
		time.Sleep(time.Minute)
		leader.Close()
		s.Close()
		late := mustNewElector(t, s, job)
		time.Sleep(24 * time.Hour)
		late.Close()
		shutdown(t, replicas...)
		log.assertLines(t, 0, "level")
	})
}

func TestLocker_AShutdownDuringLockLogsNothing(t *testing.T) {
	forEachLockerForm(t, func(t *testing.T, s *memstore.Store, c LockerConfig, log *textLog) {
		replica := startReplica(t, gocron.WithDistributedLocker(mustNewLocker(t, unresponsiveStore{s}, c)), nightly, "invoices")
		time.Sleep(3*time.Hour + time.Second)
		shutdown(t, replica)
		log.assertLines(t, 0, "level")
	})
}

// Only the store knows its limits, so NewElector accepts the TTL.
func TestElector_LogsThatItHasGivenUp(t *testing.T) {
	withStoreInVirtualTime(t, func(t *testing.T, s *memstore.Store) {
		var log textLog
		elector := mustNewElector(t, s, lease.Job{Name: "cron", TTL: 48 * time.Hour, Logger: log.newLogger()})
		time.Sleep(24 * time.Hour)
		elector.Close()
		log.assertLines(t, 1, "ttl is 48h")
	})
}
