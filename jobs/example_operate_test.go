package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Any process that can reach the store reads the status of a job.
func ExampleGet() {
	store := memstore.New()
	defer store.Close()
	r := jobs.New(store, jobs.Config{})
	r.Startup("migrate", "v7", func(context.Context, *jobs.Run) error { return errors.New("table is locked") }, jobs.Options{Attempts: 1})
	log.Print(r.Run(context.Background()))

	status, err := jobs.Get(context.Background(), store, "migrate")
	if err != nil {
		log.Fatal(err)
	}
	if status.Kind == jobs.KindStartup && status.State == jobs.StateFailed {
		fmt.Println(status.LastFailure.Outcome == jobs.OutcomeFailed, status.LastFailure.Error)
	}
	fmt.Println("one failure and nothing else:", status.Counts == jobs.Counts{Failed: 1})
	// Output:
	// true table is locked
	// one failure and nothing else: true
}

// The first error is worth another attempt. The second is not.
func ExamplePermanent() {
	store := memstore.New()
	defer store.Close()
	r := jobs.New(store, jobs.Config{})
	r.Startup("migrate", "v7", func(_ context.Context, run *jobs.Run) error {
		fmt.Println("attempt", run.Attempt)
		if run.Attempt == 1 {
			return errors.New("connection refused")
		}
		return jobs.Permanent(errors.New("syntax error"))
	}, jobs.Options{Attempts: 10, Backoff: 10 * time.Millisecond})
	fmt.Println("the task has failed:", r.Run(context.Background()) != nil)
	// Output:
	// attempt 1
	// attempt 2
	// the task has failed: true
}

// The delays between these attempts are 1, 2, 4 and 8 minutes, and then 15, so the job outlasts an outage of an hour.
func ExampleOptions_maxBackoff() {
	r := jobs.New(nil, jobs.Config{}) // Validate needs no store
	report := func(context.Context, *jobs.Run) error { return nil }
	r.Cron("report", "@daily", report, jobs.Options{Attempts: 10, Backoff: time.Minute, MaxBackoff: 15 * time.Minute})
	fmt.Println(r.Validate())
	// Output: <nil>
}

// A backfill runs three nights from before the job existed. Each run bills its own period.
func ExampleRerunRange() {
	store := memstore.New()
	defer store.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	from, through := time.Date(2025, 3, 1, 3, 0, 0, 0, time.UTC), time.Date(2025, 3, 3, 3, 0, 0, 0, time.UTC)

	r := jobs.New(store, jobs.Config{ShutdownTimeout: 20 * time.Second})
	r.Cron("invoices", "0 3 * * *", func(_ context.Context, run *jobs.Run) error {
		if run.Manual {
			fmt.Println("billing from", run.PeriodStart.Format(time.Stamp), "to", run.ScheduledAt.Format(time.Stamp))
		}
		if run.ScheduledAt.Equal(through) {
			stop()
		}
		return nil
	}, jobs.Options{EveryTime: true, CatchUp: 72 * time.Hour})
	go func() {
		awaitRegistration(store, "invoices")
		if _, err := jobs.RerunRange(context.Background(), store, "invoices", from, through); err != nil {
			log.Fatal(err)
		}
	}()
	if err := r.Run(ctx); err != nil {
		log.Print(err)
	}
	// Output:
	// billing from Feb 28 03:00:00 to Mar  1 03:00:00
	// billing from Mar  1 03:00:00 to Mar  2 03:00:00
	// billing from Mar  2 03:00:00 to Mar  3 03:00:00
}

// While the service is down, an operator requests a backfill of March, and then drops its first ten nights.
func ExampleDismissRange() {
	store := memstore.New()
	defer store.Close()
	running, stop := context.WithCancel(context.Background())
	r := jobs.New(store, jobs.Config{})
	r.Cron("invoices", "0 3 * * *", func(context.Context, *jobs.Run) error { return nil })
	go func() {
		awaitRegistration(store, "invoices")
		stop()
	}()
	if err := r.Run(running); err != nil {
		log.Fatal(err)
	}

	ctx := context.Background()
	march := func(day int) time.Time { return time.Date(2025, 3, day, 3, 0, 0, 0, time.UTC) }
	fmt.Println(jobs.RerunRange(ctx, store, "invoices", march(1), march(31)))
	fmt.Println(jobs.DismissRange(ctx, store, "invoices", time.Time{}, march(10)))
	status, err := jobs.Get(ctx, store, "invoices")
	if err != nil {
		log.Fatal(err)
	}
	for _, owed := range status.Owed { // each is a jobs.Range
		fmt.Println(owed.Times, "times are owed, from", owed.From.Format(time.DateOnly), "through", owed.Through.Format(time.DateOnly))
	}
	// Output:
	// 31 <nil>
	// 10 <nil>
	// 21 times are owed, from 2025-03-11 through 2025-03-31
}

// awaitRegistration waits until a runner has stored the job.
func awaitRegistration(store jobs.Store, name string) {
	for {
		if _, err := jobs.Get(context.Background(), store, name); !errors.Is(err, lease.ErrNotFound) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}
