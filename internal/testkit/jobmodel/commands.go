package jobmodel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// command is an operator's command, with its repetitions after errors of the store.
type command struct {
	interval
	tries       int
	accepted    bool      // the last try returned nil
	named       bool      // it was given a time
	scheduledAt time.Time // the time that it returned; zero if it is for all times
	bounds      interval  // of a command for a range; otherwise zero
	times       int       // of a backfill
}

// covers reports whether c may have applied to the scheduled time.
func (c command) covers(t time.Time) bool {
	if !c.bounds.from.IsZero() && !within(t, c.bounds.from, c.bounds.until) {
		return false
	}
	return c.tries > 1 || (c.accepted && (c.scheduledAt.IsZero() || c.scheduledAt.Equal(t)))
}

type operation func(context.Context, jobs.Store) (time.Time, error)

func withoutTime(f func(context.Context, jobs.Store, string) error) operation {
	return func(ctx context.Context, s jobs.Store) (time.Time, error) { return time.Time{}, f(ctx, s, jobName) }
}

// operate retries a command until it is acknowledged or refused as invalid, and adds it to log.
func (w *world) operate(log *[]command, name string, f operation) *command {
	for c := (command{interval: interval{from: time.Now()}, tries: 1}); ; c.tries++ {
		at, err := f(context.Background(), &link{store: w.store, world: w})
		if err != nil && !errors.Is(err, lease.ErrInvalid) {
			time.Sleep(time.Second)
			continue
		}
		c.until, c.accepted, c.scheduledAt, c.what = time.Now(), err == nil, at, fmt.Sprintf("%s: %s, %v", name, at.Format(time.StampMilli), err)
		*log = append(*log, c)
		return &(*log)[len(*log)-1]
	}
}

// pause pauses the job until the end of the round. The pause then expires or is resumed.
func (w *world) pause() {
	pauseFor := func(d time.Duration) operation {
		return withoutTime(func(ctx context.Context, s jobs.Store, name string) error { return jobs.Pause(ctx, s, name, d) })
	}
	begin := w.operate(new([]command), "pause", pauseFor(0))
	w.undo = append(w.undo, func() {
		end := w.operate(new([]command), "resume", []operation{pauseFor(time.Second), withoutTime(jobs.Resume)}[w.random.IntN(2)])
		w.withLock(func() {
			w.pauses = append(w.pauses, interval{from: begin.until, until: end.from})
			w.faults = append(w.faults, interval{begin.from, end.until.Add(time.Second), deployment + "pause"})
		})
	})
}

// rerun requests a rerun of the default time, or of one that has run.
func (w *world) rerun() {
	var at time.Time
	back := w.random.IntN(6)
	w.withLock(func() {
		if back < min(3, len(w.calls)) {
			at = w.calls[len(w.calls)-1-back].scheduledAt
		}
	})
	w.operate(&w.reruns, "rerun", func(ctx context.Context, s jobs.Store) (time.Time, error) { return jobs.Rerun(ctx, s, jobName, at) }).named = !at.IsZero()
}
