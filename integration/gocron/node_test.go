package gocronlease

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// pollTimeout bounds the wait for an expected result.
const pollTimeout = 30 * time.Second

// openNode opens a single-node cluster, whose Close waits for the jobs that hold its leases.
func openNode(t testing.TB) *raftlease.Node {
	t.Helper()
	n, err := raftlease.Open(raftlease.Config{ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close the node: %v", err)
		}
	})
	return n
}

func pollUntil(t testing.TB, what string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(pollTimeout); !done(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("%s: not within %v", what, pollTimeout)
		}
	}
}

// idle reports whether all runs have finished releasing their locks.
func (l *Locker) idle() bool {
	for range l.heldLocks.Range {
		return false
	}
	return true
}

// The test triggers each tick itself, on three schedulers at once.
func TestLocker_OnANode(t *testing.T) {
	n := openNode(t)
	var log runLog
	var slot atomic.Int64 // in hours
	var results atomic.Int64
	noon := time.Date(2026, 12, 4, 12, 0, 0, 0, time.UTC)
	var jobs []gocron.Job
	var all []gocron.Scheduler
	var lockers []*Locker
	for i := range 3 {
		l := mustNewLocker(t, n, LockerConfig{
			Job:  lease.Job{Require: lease.Exclusive},
			Slot: func(time.Time) time.Time { return noon.Add(time.Duration(slot.Load()) * time.Hour) },
		})
		sched := startScheduler(t, gocron.WithDistributedLocker(l))
		all, lockers = append(all, sched), append(lockers, l)
		onLockError := gocron.AfterLockError(func(uuid.UUID, string, error) { results.Add(1) })
		job, err := sched.NewJob(gocron.DurationJob(24*time.Hour),
			gocron.NewTask(func() {
				log.recordStart(fmt.Sprint(i), 0)()
				results.Add(1)
			}),
			gocron.WithName("job"), gocron.WithEventListeners(onLockError))
		if err != nil {
			t.Fatal(err)
		}
		jobs = append(jobs, job)
	}
	const ticks = 20
	for tick := int64(1); tick <= ticks; tick++ {
		slot.Store(tick)
		for _, j := range jobs {
			if err := j.RunNow(); err != nil {
				t.Fatal(err)
			}
		}
		pollUntil(t, "three results", func() bool { return results.Load() == 3*tick })
		for _, l := range lockers {
			pollUntil(t, "the end of the run", l.idle)
		}
		if n := len(log.all()); n != int(tick) {
			t.Fatalf("%d runs after %d ticks", n, tick)
		}
	}
	shutdown(t, all...)
	if log.maxRunning != 1 {
		t.Errorf("%d runs at once", log.maxRunning)
	}
}

func TestElector_OnANode(t *testing.T) {
	all := startCandidates(t, openNode(t), 3)
	leads := func() int {
		for i, e := range all.electors {
			if e.IsLeader(bg) == nil {
				return i
			}
		}
		return -1
	}
	for range 3 { // stop each leader in turn, until none is left
		pollUntil(t, "a leader", func() bool { return leads() >= 0 })
		all.stop(t, all.leader(t))
	}
	if i := leads(); i >= 0 {
		t.Errorf("%d leads after it was closed", i)
	}
}
