package compat

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// recordedAfter is when the records are saved. Virtual time starts at midnight, so that is 03:10.
const recordedAfter = 3*time.Hour + 10*time.Minute

// jobCase is a job that a release brings into one state, and that this build then continues.
type jobCase struct {
	name    string // "KIND/CASE"; a cron job runs every hour, and a sharded job has two shards
	state   string // the state at 03:10
	options jobs.Options
	// firstSchedule, if set, is the schedule of a cron job's first replica.
	firstSchedule string
	// behavior is what the function does after it has saved a checkpoint: "succeed", "fail" or "block". A cron job
	// succeeds before 03:00, unless the behavior is "fail-always". With "block-scheduled", a trigger succeeds.
	behavior string
	// events lists what happens to the job or its replica, as "TIME ACTION" with a time since midnight.
	events []string
	// next lists the calls from 03:10 to 04:10 if every call succeeds, as describeRun formats them.
	next string
	// putDelay is how long the first replica waits for the response to a write of data.
	putDelay time.Duration
	// retired means that only earlier releases can reach the state, so it is no longer recorded.
	retired bool
}

const hourly = "0 * * * *"

var everyTime = jobs.Options{EveryTime: true, CatchUp: 24 * time.Hour}

var jobCases = []jobCase{
	{name: "cron/idle", state: "idle", behavior: "succeed", next: "04:00#1=03:00"},
	{name: "cron/running", state: "running", behavior: "block", next: "04:00#1=03:00"},
	{name: "cron/crashed", state: "crashed", behavior: "block", options: jobs.Options{Attempts: 2}, events: []string{"3h5m kill"}, next: "03:00#2=03:00 04:00#1=03:00"},
	{name: "cron/retrying", state: "retrying", behavior: "fail", options: jobs.Options{Attempts: 3, Backoff: 20 * time.Minute}, next: "03:00#2=03:00 04:00#1=03:00"},
	{name: "cron/failed", state: "failed", behavior: "fail", options: jobs.Options{Attempts: 2}, next: "04:00#1=03:00"},
	{name: "cron/timed-out", state: "failed", behavior: "block", options: jobs.Options{Timeout: time.Minute}, next: "04:00#1=03:00"},
	{name: "cron/interrupted", state: "failed", behavior: "block", events: []string{"3h5m stop"}, next: "04:00#1=03:00"},
	{name: "cron/overdue", state: "overdue", behavior: "succeed", events: []string{"1h30m stop"}, next: "03:00#1=01:00 04:00#1=01:00"},
	{name: "cron/missed", state: "idle", behavior: "succeed", events: []string{"1h30m stop", "3h5m start"}, next: "04:00#1=03:00"},
	{name: "cron/paused", state: "paused", behavior: "succeed", events: []string{"1h30m pause"}},
	{name: "cron/paused-for-2h", state: "paused", behavior: "succeed", events: []string{"1h30m pause-2h"}, next: "04:00#1=01:00"},
	{name: "cron/resumed", state: "overdue", behavior: "succeed", events: []string{"2h20m stop", "2h30m pause", "3h5m resume"}, next: "04:00#1=02:00"},
	{name: "cron/triggered", state: "overdue", behavior: "succeed", events: []string{"3h5m stop", "3h6m trigger"}, next: "03:06#1=03:00 04:00#1=03:00"},

	// Releases before b5e3cb4 have none of the following cron jobs.
	{name: "cron/restarting", state: "overdue", behavior: "block", options: jobs.Options{Restartable: true}, events: []string{"3h5m stop"}, next: "03:00#1=03:00 04:00#1=03:00"},
	{name: "cron/rerun", state: "overdue", behavior: "fail", events: []string{"3h5m stop", "3h6m rerun"}, next: "03:00#1=03:00 04:00#1=03:00"},
	{name: "cron/overtaken", state: "retrying", behavior: "fail", options: jobs.Options{Attempts: 2, Backoff: 20 * time.Minute}, events: []string{"3h5m trigger"}, next: "03:00#2=03:05 03:05#2=03:05 04:00#1=03:05"},
	{name: "cron/canceled", state: "canceled", behavior: "block", options: jobs.Options{Attempts: 2}, events: []string{"3h5m cancel"}, next: "04:00#1=03:00"},
	{name: "cron/jitter", state: "idle", behavior: "succeed", options: jobs.Options{Jitter: time.Minute}, next: "04:00#1=03:00"},

	// Releases before be943853 have none of the following cron jobs. All but the last two have unfinished times.
	{name: "cron/unfinished", state: "failed", behavior: "fail-always", next: "04:00#1=03:00"},
	{name: "cron/unfinished-rerun", state: "overdue", behavior: "fail-always", events: []string{"3h5m stop", "3h6m rerun-unfinished"}, next: "01:00#1=03:00 02:00#1=03:00 03:00#1=03:00 04:00#1=03:00"},
	// The checkpoint of 03:00 is parked, because a trigger ran between that run and its restart.
	{name: "cron/parked", retired: true, state: "overdue", behavior: "block-scheduled", options: jobs.Options{Restartable: true}, events: []string{"3h4m pause", "3h5m stop", "3h6m trigger", "3h7m start", "3h8m stop", "3h9m resume"}, next: "03:00#1=03:00 04:00#1=03:00"},
	// With EveryTime, the checkpoint of each time that fails is parked.
	{name: "cron/every-time-failed", state: "failed", behavior: "fail-always", options: everyTime, next: "04:00#1="},
	{name: "cron/every-time-rerun", state: "overdue", behavior: "fail-always", options: everyTime, events: []string{"3h5m stop", "3h6m rerun-unfinished"}, next: "01:00#1=01:00 02:00#1=02:00 03:00#1=03:00 04:00#1="},
	{name: "cron/every-time-dismissed", state: "overdue", behavior: "fail-always", options: everyTime, events: []string{"3h4m stop", "3h5m dismiss", "3h6m rerun-unfinished"}, next: "01:00#1=01:00 02:00#1=02:00 04:00#1="},
	{name: "cron/every-time-retrying", state: "retrying", behavior: "fail-always", options: jobs.Options{EveryTime: true, CatchUp: 24 * time.Hour, Attempts: 2, Backoff: 140 * time.Minute}, next: "01:00#2=01:00 04:00#1="},
	{name: "cron/every-time-restarting", state: "overdue", behavior: "block", options: jobs.Options{EveryTime: true, CatchUp: 24 * time.Hour, Restartable: true}, events: []string{"3h5m stop"}, next: "03:00#1=03:00 04:00#1="},
	{name: "cron/every-time-overdue", state: "overdue", behavior: "succeed", options: everyTime, events: []string{"1h30m stop"}, next: "02:00#1= 03:00#1= 04:00#1="},
	{name: "cron/every-time-paused", state: "paused", behavior: "succeed", options: everyTime, events: []string{"1h30m pause-2h"}, next: "02:00#1= 03:00#1= 04:00#1="},

	// Releases before a80d177e have neither periods nor backfills. A backfill is for 22:00 through midnight.
	{name: "cron/period-next", state: "idle", behavior: "succeed", options: everyTime, firstSchedule: "30 * * * *", events: []string{"2h40m stop", "3h5m start"}, next: "02:30-04:00#1="},
	{name: "cron/period-rerun", state: "overdue", behavior: "fail-always", options: everyTime, firstSchedule: "30 * * * *", events: []string{"1h40m stop", "1h41m start", "3h5m stop", "3h6m rerun-unfinished"}, next: "00:30#1=00:30 01:30#1=01:30 01:30-02:00#1=02:00 03:00#1=03:00 04:00#1="},
	{name: "cron/period-crashed", state: "crashed", behavior: "block", options: jobs.Options{EveryTime: true, CatchUp: 24 * time.Hour, Attempts: 2}, firstSchedule: "30 * * * *", events: []string{"2h40m stop", "2h41m start", "3h5m kill"}, next: "02:30-03:00#2=03:00 04:00#1="},
	{name: "cron/backfill", state: "overdue", behavior: "succeed", options: everyTime, events: []string{"3h5m stop", "3h6m backfill"}, next: "22:00#1= 23:00#1= 00:00#1= 04:00#1="},
	{name: "cron/backfill-restarting", state: "overdue", behavior: "block", options: jobs.Options{EveryTime: true, CatchUp: 24 * time.Hour, Restartable: true}, events: []string{"3h1m cancel", "3h3m backfill", "3h5m stop"}, next: "22:00#1=22:00 23:00#1= 00:00#1= 04:00#1="},
	{name: "cron/backfill-retrying", state: "retrying", behavior: "fail", options: jobs.Options{EveryTime: true, CatchUp: 24 * time.Hour, Attempts: 2, Backoff: 20 * time.Minute}, events: []string{"3h5m backfill"}, next: "03:00#2=03:00 22:00#2=22:00 23:00#2=23:00 04:00#1="},
	// The trigger waits for the restart.
	{name: "cron/restart-before-trigger", state: "overdue", behavior: "block-scheduled", options: jobs.Options{Restartable: true}, events: []string{"3h4m pause", "3h5m stop", "3h6m trigger", "3h7m start", "3h8m stop", "3h9m resume"}, next: "03:00#1=03:00 03:06#1=03:00 04:00#1=03:00"},

	// Releases before 78220772 do not restart a run that was stopped before its function was called.
	{name: "cron/uncalled", state: "overdue", behavior: "succeed", putDelay: 2 * time.Second, events: []string{"3h0m1.5s stop"}, next: "03:00#1=02:00 04:00#1=02:00"},

	{name: "loop/running", state: "running", behavior: "block", next: "#1=saved"},
	{name: "loop/crashed", state: "crashed", behavior: "block", events: []string{"3h5m kill"}, next: "#1=saved"},
	{name: "loop/unheld", state: "unheld", behavior: "block", events: []string{"3h5m stop"}, next: "#1=saved"},
	{name: "loop/retrying", state: "retrying", behavior: "fail", options: jobs.Options{Backoff: 2 * time.Hour}, next: "#1=saved"},
	{name: "loop/idle", state: "idle", behavior: "succeed", options: jobs.Options{Backoff: 2 * time.Hour}, next: "#1=saved"},
	{name: "loop/paused", state: "paused", behavior: "block", events: []string{"3h5m pause"}},

	{name: "shards/running", state: "running", behavior: "block", next: "#1=saved #1=saved"},
	{name: "shards/failing", state: "running", behavior: "fail", options: jobs.Options{Backoff: 2 * time.Hour}, next: "#1=saved #1=saved"},
	{name: "shards/unheld", state: "unheld", behavior: "block", events: []string{"3h5m kill"}, next: "#1=saved #1=saved"},
	{name: "shards/paused", state: "paused", behavior: "block", events: []string{"3h5m pause"}},

	{name: "startup/done", state: "done", behavior: "succeed"},
	{name: "startup/running", state: "running", behavior: "block", next: "#2=saved"},
	{name: "startup/crashed", state: "crashed", behavior: "block", events: []string{"3h5m kill"}, next: "#2=saved"},
	{name: "startup/retrying", state: "retrying", behavior: "fail", options: jobs.Options{Backoff: 2 * time.Hour}, next: "#3=saved"},
	{name: "startup/failed", state: "failed", behavior: "fail", options: jobs.Options{Attempts: 2}, next: "#3=saved"},
	{name: "startup/paused", state: "paused", behavior: "block", events: []string{"3h5m stop", "3h6m pause"}},
}

func (c jobCase) kind() string {
	kind, _, _ := strings.Cut(c.name, "/")
	return kind
}

// severedStore simulates a crash: once severed is set, no write reaches the store.
type severedStore struct {
	jobs.Store
	severed  atomic.Bool
	putDelay time.Duration
}

func (s *severedStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	defer time.Sleep(s.putDelay)
	return s.Store.Put(ctx, g, data)
}

func (s *severedStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if s.severed.Load() {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return s.Store.Acquire(ctx, name, owner, ttl)
}

func (s *severedStore) Release(ctx context.Context, g lease.Grant) error {
	if s.severed.Load() {
		return lease.ErrUnavailable
	}
	return s.Store.Release(ctx, g)
}

// start runs the job on a replica of its own. The returned function stops or crashes that replica.
func (c jobCase) start(store *memstore.Store, replica, schedule string, f func(context.Context, *jobs.Run) error) (stop func(crash bool)) {
	connection := &severedStore{Store: store}
	if replica == "old" {
		connection.putDelay = c.putDelay
	}
	runner := jobs.New(struct {
		*severedStore
		lease.Watcher
	}{connection, store}, jobs.Config{Replica: replica, URL: "http://" + replica, TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	switch c.kind() {
	case "cron":
		runner.Cron(c.name, schedule, f, c.options)
	case "loop":
		runner.Loop(c.name, f, c.options)
	case "shards":
		runner.Shards(c.name, 2, f, c.options)
	case "startup":
		runner.Startup(c.name, "v1", f, c.options)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = runner.Run(ctx) // it fails if a start-up task uses up its attempts
	}()
	return func(crash bool) {
		connection.severed.Store(crash)
		cancel()
		<-done
	}
}

// play brings the job into its state, and returns a function that stops its replica.
func (c jobCase) play(t *testing.T, store *memstore.Store) (stop func(crash bool)) {
	midnight := time.Now()
	f := func(ctx context.Context, run *jobs.Run) error {
		checkpoint := "saved"
		if c.kind() == "cron" {
			checkpoint = run.ScheduledAt.Format("15:04")
		}
		err := run.Checkpoint(ctx, []byte(checkpoint))
		early := c.kind() == "cron" && run.ScheduledAt.Hour() < 3 && c.behavior != "fail-always"
		triggered := run.ScheduledAt.Minute() != 0
		switch {
		case err != nil || early || c.behavior == "succeed" || (c.behavior == "block-scheduled" && triggered):
			return err
		case c.behavior == "block" || c.behavior == "block-scheduled":
			<-ctx.Done()
		}
		return errors.New("the database is down")
	}
	stop = c.start(store, "old", cmp.Or(c.firstSchedule, hourly), f)
	for _, event := range c.events {
		at, action, _ := strings.Cut(event, " ")
		after, err := time.ParseDuration(at)
		time.Sleep(time.Until(midnight.Add(after)))
		switch action {
		case "start":
			stop = c.start(store, "old", hourly, f)
		case "stop", "kill":
			stop(action == "kill")
		case "pause":
			err = jobs.Pause(t.Context(), store, c.name, 0)
		case "pause-2h":
			err = jobs.Pause(t.Context(), store, c.name, 2*time.Hour)
		case "resume":
			err = jobs.Resume(t.Context(), store, c.name)
		case "rerun":
			_, err = jobs.Rerun(t.Context(), store, c.name, time.Time{})
		case "rerun-unfinished":
			_, err = jobs.RerunUnfinished(t.Context(), store, c.name, time.Time{}, time.Time{})
		case "backfill":
			_, err = jobs.RerunRange(t.Context(), store, c.name, midnight.Add(-2*time.Hour), midnight)
		case "dismiss":
			_, err = jobs.Dismiss(t.Context(), store, c.name, time.Time{})
		case "cancel":
			err = jobs.Cancel(t.Context(), store, c.name)
		case "trigger":
			err = jobs.Trigger(t.Context(), store, c.name)
		}
		if err != nil {
			t.Errorf("%s: %s: %v", c.name, event, err)
		}
	}
	return stop
}
