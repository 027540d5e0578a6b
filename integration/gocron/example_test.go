package gocronlease_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	gocronlease "github.com/raftlease/raftlease/integration/gocron"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// All replicas schedule the same job, and one of them runs each slot. The example runs two replicas
// in one process; a real service would use a raftlease.Node as the store.
func ExampleLocker() {
	store := memstore.New()
	defer store.Close()
	midnight := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

	replica := func(results chan<- string) gocron.Scheduler {
		locker, err := gocronlease.NewLocker(store, gocronlease.LockerConfig{
			Job:  lease.Job{Name: "billing", TTL: 30 * time.Second, Require: lease.Exclusive},
			Slot: gocronlease.Nearest(midnight, 24*time.Hour), // for "0 0 * * *"
		})
		if err != nil {
			log.Fatal(err)
		}
		scheduler, err := gocron.NewScheduler(gocron.WithLocation(time.UTC))
		if err != nil {
			log.Fatal(err)
		}
		job, err := scheduler.NewJob(
			gocron.CronJob("0 0 * * *", false),
			gocron.NewTask(func(ctx context.Context) error {
				return locker.Do(ctx, "invoices", func(ctx context.Context, g lease.Grant) error {
					// ctx ends when the lease is lost; the resource compares g.Token.
					results <- fmt.Sprintf("sends the invoices with token %d", g.Token)
					return g.Check()
				})
			}),
			gocron.WithName("invoices"), // the key of the lock
			gocron.WithDistributedJobLocker(locker),
			gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) {
				results <- fmt.Sprint("another replica has run it: ", errors.Is(err, gocronlease.ErrSlotDone))
			})),
		)
		if err != nil {
			log.Fatal(err)
		}
		scheduler.Start()
		if err := job.RunNow(); err != nil { // as if it were midnight
			log.Fatal(err)
		}
		return scheduler
	}
	for range 2 {
		results := make(chan string)
		scheduler := replica(results)
		fmt.Println(<-results)
		scheduler.Shutdown() // before the store is closed
	}
	// Output:
	// sends the invoices with token 1
	// another replica has run it: true
}

// One replica runs all jobs, until it is shut down.
func ExampleElector() {
	store := memstore.New()
	defer store.Close()

	replica := func(name string, ran chan<- string) (stop func()) {
		elector, err := gocronlease.NewElector(store, lease.Job{Name: "cron", Owner: name})
		if err != nil {
			log.Fatal(err)
		}
		scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
		if err != nil {
			log.Fatal(err)
		}
		_, err = scheduler.NewJob(gocron.DurationJob(10*time.Millisecond), gocron.NewTask(func(ctx context.Context) error {
			return elector.Do(ctx, func(ctx context.Context, g lease.Grant) error {
				select {
				case ran <- fmt.Sprintf("%s runs the jobs with token %d", name, g.Token):
				case <-ctx.Done():
				}
				return nil
			})
		}))
		if err != nil {
			log.Fatal(err)
		}
		scheduler.Start()
		return func() {
			scheduler.Shutdown() // wait for the jobs to return
			elector.Close()      // release the lease to another replica
		}
	}
	ran1, ran2 := make(chan string), make(chan string)
	stop1 := replica("replica 1", ran1)
	fmt.Println(<-ran1)
	stop2 := replica("replica 2", ran2)
	stop1()
	fmt.Println(<-ran2)
	stop2()
	// Output:
	// replica 1 runs the jobs with token 1
	// replica 2 runs the jobs with token 2
}
