package jobmodel

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// slowSchedule leaves time for all attempts of a scheduled time, and for commands between them.
const slowSchedule = "@every 3m"

// command is an operator's Cancel or Rerun, with its repetitions after errors of the store.
type command struct {
	interval
	tries       int
	accepted    bool      // the last try returned nil
	named       time.Time // the time that a rerun was given
	scheduledAt time.Time // the time that a rerun returned
}

// behavior is what the job's function does.
type behavior int

const (
	atRandom behavior = iota
	failing
	stalling // blocks for almost its timeout
)

// RunCommands is like [Run] for a job whose attempts are far apart. An operator triggers, cancels and reruns it while
// runs fail or stall and attempts wait, and replicas are restarted in between.
func RunCommands(t *testing.T, seed uint64, rounds int, store jobs.Store) {
	w := &world{
		t: t, store: store, seed: seed, maxAttempts: 2 + int(seed%2), backoff: 20 * time.Second,
		expression: slowSchedule, versions: map[uint64]*recordVersion{},
	}
	random := rand.New(rand.NewPCG(seed, 3))
	w.run(rounds, func() {
		for range rounds {
			period := periods[slowSchedule]
			time.Sleep(time.Until(time.Now().Truncate(period).Add(period - time.Second)))
			w.operate(random, 15*time.Second)
			if i := random.IntN(2 * len(w.replicas)); i < len(w.replicas) {
				w.recordFault("restart", func() {
					w.shutDown(i)
					w.start(i)
				})
			}
		}
	})
}

// operate makes the next runs fail or stall, and gives up to four commands, at most gap apart.
func (w *world) operate(random *rand.Rand, gap time.Duration) {
	forced := []behavior{failing, failing, stalling}[random.IntN(3)]
	w.withLock(func() { w.behavior = forced })
	defer w.withLock(func() { w.behavior = atRandom })
	w.awaitHolder(0)
	for range 1 + random.IntN(4) {
		time.Sleep(time.Duration(random.Int64N(int64(gap))))
		period := periods[w.expression]
		switch kind := random.IntN(6); {
		case kind < 2:
			w.trigger()
		case kind < 4:
			w.cancel()
		case kind < 5:
			w.rerun(time.Time{})
		default:
			w.rerun(time.Now().Truncate(period).Add(-time.Duration(random.IntN(3)) * period))
		}
	}
}

// runOperatorCommand retries an operator's command until it is acknowledged, or refused as invalid. It returns the
// refusal.
func (w *world) runOperatorCommand(command func(context.Context, jobs.Store) error) error {
	for {
		err := command(context.Background(), &link{store: w.store, world: w})
		if errors.Is(err, errors.ErrUnsupported) {
			w.t.Errorf("all replicas have this version, but: %v", err)
			return err
		}
		if err == nil || errors.Is(err, lease.ErrInvalid) {
			return err
		}
		time.Sleep(time.Second)
	}
}

func (w *world) mustRunOperatorCommand(command func(context.Context, jobs.Store) error) {
	if err := w.runOperatorCommand(command); err != nil {
		w.t.Error(err)
	}
}

func (w *world) pause(d time.Duration, limited bool) {
	w.recordFault("pause", func() {
		limit := time.Duration(0)
		if limited {
			limit = d + ttl + time.Second
		}
		w.mustRunOperatorCommand(func(ctx context.Context, s jobs.Store) error { return jobs.Pause(ctx, s, jobName, limit) })
		from := time.Now()
		time.Sleep(d)
		w.pauses = append(w.pauses, interval{from: from, until: time.Now()})
		if limited {
			time.Sleep(limit - d)
		} else {
			w.mustRunOperatorCommand(func(ctx context.Context, s jobs.Store) error { return jobs.Resume(ctx, s, jobName) })
		}
	})
}

func (w *world) trigger() {
	requested := time.Now()
	w.mustRunOperatorCommand(func(ctx context.Context, s jobs.Store) error {
		w.triggerAttempts++
		return jobs.Trigger(ctx, s, jobName)
	})
	w.triggers = append(w.triggers, requested)
}

func (w *world) cancel() {
	c := command{interval: interval{from: time.Now()}}
	err := w.runOperatorCommand(func(ctx context.Context, s jobs.Store) error {
		c.tries++
		return jobs.Cancel(ctx, s, jobName)
	})
	c.until, c.accepted, c.what = time.Now(), err == nil, fmt.Sprint("cancel: ", err)
	w.cancels = append(w.cancels, c)
}

// rerun requests a rerun of at, or of the default time if at is zero.
func (w *world) rerun(at time.Time) {
	c := command{interval: interval{from: time.Now()}, named: at}
	err := w.runOperatorCommand(func(ctx context.Context, s jobs.Store) (err error) {
		c.tries++
		c.scheduledAt, err = jobs.Rerun(ctx, s, jobName, at)
		return err
	})
	c.until, c.accepted, c.what = time.Now(), err == nil, fmt.Sprintf("rerun of %v: %v, %v", at, c.scheduledAt, err)
	w.reruns = append(w.reruns, c)
}
