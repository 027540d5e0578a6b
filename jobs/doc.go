// Package jobs runs the background work of a replicated service, so that each job runs on one replica
// at a time. Every replica registers the same jobs:
//
//	r := jobs.New(store, jobs.Config{ShutdownTimeout: 20 * time.Second}) // a node, a client, the SQL store or memstore
//	r.Startup("migrate", "v7", migrate)
//	r.Cron("nightly", "30 2 * * *", report, jobs.Options{Attempts: 3, Timeout: time.Hour, Restartable: true})
//	r.Loop("poller", poll)
//	r.Shards("mail", 16, consume)
//	return r.Run(ctx)
//
// An error, a panic or a timeout is a failed run. It is logged and recorded, and the runner goes on. Only a
// start-up task that has no attempt left makes [Runner.Run] return an error. [Options] has the attempts, the
// backoff and the timeout, and [Permanent] marks an error that needs no further attempt.
//
// [List], [Get], [Pause], [Resume], [Trigger], [Cancel], [Rerun], [RerunRange], [Dismiss], [DismissRange], [Forget] and
// [HolderURL] work from any process that can reach the store, as does the command "raftlease jobs". [Runner.SetCron]
// and [Runner.Remove] change the jobs of a running service, and [Runner.Use] and [Runner.OnResult] observe them.
// docs/guides/jobs.md is a guide to all of this.
//
// # Guarantees
//
// Every run holds a lease, with the guarantees and limits of package lease. In particular, send
// Run.Grant.Token with writes that a paused process must not make late.
//
// Every scheduled time ends in a recorded outcome: succeeded, failed, interrupted, crashed, canceled, or skipped
// with the reason. Outcomes are recorded once a replica with the job can reach the store, and the replica logs all but
// a success. Crashes and wrong clocks never make a time start more than [Options.Attempts] times in the whole cluster.
// Restarts and reruns come on top of that, and so do runs whose record the store has lost, as in a database failover.
//
// A time that has an outcome but no success stays in Status.Unfinished until a rerun succeeds or it is dismissed, as
// long as the record has room. With [Options.EveryTime], missed times also run by themselves, each time has its own
// checkpoint, and the periods from Run.PeriodStart to Run.ScheduledAt have no gap and no overlap. Times can succeed out of order.
//
// With [Config.ShutdownTimeout] and [Options.Restartable], an orderly deployment costs no run: one that is in
// progress finishes, or continues on another replica without using up an attempt. Without them, a shutdown
// interrupts it. docs/design/jobs.md has the arguments and the limits.
//
// # Jobs and package lease
//
// A job uses the lease with its name, and stores its record in the lease NAME/.job. A cron job shares its
// scheduled times with callers of [lease.RunSchedule] and [lease.Once] that use the same name, so a service
// can move to this package in a rolling update. Use package lease directly for a lock around one piece of
// work, a semaphore, or several leases at once.
package jobs
