package gocronlease

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// gocron cancels the context that it has passed to Lock when it removes a job, and at Shutdown. It removes a job with
// WithLimitedRuns itself. The ticks of the two replicas are 50 ms apart, and the job takes 10 ms.
func TestLocker_KeepsTheLeaseOfARemovedJob(t *testing.T) {
	const ms = time.Millisecond
	remove := func(s gocron.Scheduler) { s.RemoveByTags("remind") }
	removals := map[string]struct {
		options             []gocron.JobOption
		duringRun, afterRun func(gocron.Scheduler)
	}{
		"WithLimitedRuns":   {options: []gocron.JobOption{gocron.WithLimitedRuns(1)}},
		"during the run":    {duringRun: remove},
		"after the run":     {afterRun: remove},
		"Shutdown after it": {afterRun: func(s gocron.Scheduler) { _ = s.Shutdown() }},
	}
	for how, removal := range removals {
		for name, config := range map[string]LockerConfig{"default": {}, "AtLeast": {Job: lease.Job{AtLeast: 10 * time.Second}}} {
			t.Run(how+"/"+name, func(t *testing.T) {
				withStoreInVirtualTime(t, func(t *testing.T, store *memstore.Store) {
					var log runLog
					for _, late := range []time.Duration{0, 50 * ms} {
						s := startScheduler(t, gocron.WithDistributedLocker(mustNewLocker(t, store, config)))
						defer s.Shutdown()
						due := time.Now().Add(time.Hour + late)
						addJob(t, s, &log, gocron.OneTimeJob(gocron.OneTimeJobStartDateTime(due)), func() {
							defer log.recordStart("", 0)()
							if removal.duringRun != nil {
								removal.duringRun(s)
							}
							time.Sleep(10 * ms)
						}, append(removal.options, gocron.WithTags("remind"))...)
						if removal.afterRun != nil {
							time.AfterFunc(time.Until(due)+20*ms, func() { removal.afterRun(s) })
						}
					}
					time.Sleep(2 * time.Hour)
					if n := len(log.all()); n != 1 {
						t.Errorf("the job ran %d times, want 1", n)
					}
				})
			})
		}
	}
}

// During a rollout, a replica with other settings must see the tick of a default Locker. So the tick has no other lease than
// the job's, which also leaves the whole length of a name to the job.
func TestLocker_ALateReplicaWithOtherSettingsRepeatsNoRun(t *testing.T) {
	first := time.Date(2000, 1, 1, 0, 1, 0, 0, time.UTC)
	for name, late := range map[string]LockerConfig{
		"default": {},
		"AtLeast": {Job: lease.Job{AtLeast: time.Second}},
		"Slot":    {Slot: Nearest(first, time.Minute)},
	} {
		t.Run(name, func(t *testing.T) {
			withStoreInVirtualTime(t, func(t *testing.T, store *memstore.Store) {
				var runs atomic.Int32
				task := gocron.NewTask(func() {
					runs.Add(1)
					time.Sleep(10 * time.Millisecond)
				})
				for i, config := range []LockerConfig{{}, late} {
					s := startScheduler(t, gocron.WithDistributedLocker(mustNewLocker(t, store, config)))
					defer shutdown(t, s)
					start := gocron.WithStartAt(gocron.WithStartDateTime(first.Add(time.Duration(i) * 50 * time.Millisecond)))
					if _, err := s.NewJob(gocron.DurationJob(time.Minute), task, gocron.WithName(strings.Repeat("n", 252)), start); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(20*time.Minute + 30*time.Second)
				if n := runs.Load(); n != 20 {
					t.Errorf("%d runs for 20 ticks", n)
				}
			})
		})
	}
}

// An expiry means that a holder has crashed, in every view and in the metrics.
func TestLocker_AShortRunCausesNoExpiry(t *testing.T) {
	n := openNode(t)
	locker := mustNewLocker(t, n, LockerConfig{})
	mustUnlock(t, mustLock(t, locker, "report"))
	locker.Close()
	history, err := n.History(bg, "", time.Hour)
	if err != nil || len(history) != 1 || history[0].End != "released" {
		t.Errorf("the history is %+v, want one release; error: %v", history, err)
	}
}
