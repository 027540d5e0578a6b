package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// riverStartTime covers a repeated election of River, and the random delay of up to a second before its leader reads the schedule.
const riverStartTime = 7 * time.Second

// riverSetup holds the settings of River that the benchmark varies.
type riverSetup struct {
	workers int // per replica
}

type riverJob struct{ Job int }

// Kind implements river.JobArgs.
func (riverJob) Kind() string { return "empty" }

// Next implements river.PeriodicSchedule.
func (b *burst) Next(after time.Time) time.Time {
	if after.Before(b.due) {
		return b.due
	}
	return b.due.Add(24 * time.Hour)
}

func (s riverSetup) run(ctx context.Context, _ string, b *burst) (o turnResult, err error) {
	server, err := startPostgresServer()
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	var drivers []*riverpgxv5.Driver
	for range members {
		pool, err := pgxpool.New(ctx, server.DSN+" pool_max_conns=16") // as in sqlstore.Connect
		if err != nil {
			return o, err
		}
		defer pool.Close()
		drivers = append(drivers, riverpgxv5.New(pool))
	}
	migrator, err := rivermigrate.New(drivers[0], &rivermigrate.Config{Logger: newWarningLogger()})
	if err == nil {
		_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	}
	if err != nil {
		return o, err
	}

	b.schedule(riverStartTime)
	for _, driver := range drivers {
		client, err := river.NewClient(driver, s.config(b))
		if err != nil {
			return o, err
		}
		completed, unsubscribe := client.SubscribeConfig(&river.SubscribeConfig{ChanSize: b.jobs, Kinds: []river.EventKind{river.EventKindJobCompleted}})
		defer unsubscribe()
		go func() {
			for range completed {
				b.finished <- struct{}{}
			}
		}()
		if err := client.Start(ctx); err != nil {
			return o, err
		}
		defer client.Stop(context.WithoutCancel(ctx))
	}
	o.Version = "River " + moduleVersion("github.com/riverqueue/river")
	o.Burst, err = b.measure(ctx)
	return o, err
}

// config returns River's default configuration, with the jobs of b as periodic jobs.
func (s riverSetup) config(b *burst) *river.Config {
	config := &river.Config{
		Queues:  map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: s.workers}},
		Workers: river.NewWorkers(), Logger: newWarningLogger(),
	}
	river.AddWorker(config.Workers, river.WorkFunc(func(_ context.Context, j *river.Job[riverJob]) error {
		b.recordStart(j.Args.Job)
		return nil
	}))
	for job := range b.jobs {
		insert := func() (river.JobArgs, *river.InsertOpts) { return riverJob{job}, nil }
		config.PeriodicJobs = append(config.PeriodicJobs, river.NewPeriodicJob(b, insert, nil))
	}
	return config
}
