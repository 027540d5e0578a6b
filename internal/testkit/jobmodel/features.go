package jobmodel

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// feature is an option or a kind of event.
type feature struct {
	name  string
	apply func(*world)
}

var options = []feature{
	{"Attempts", func(w *world) { w.options.Attempts = 2 + w.random.IntN(2) }},
	{"Backoff", func(w *world) { w.options.Backoff = 15 * time.Second }},
	{"MaxBackoff", func(w *world) { w.options.MaxBackoff = w.options.Backoff * 3 / 2 }},
	{"Timeout", func(w *world) { w.options.Timeout = 35 * time.Second }},
	{"Restartable", func(w *world) { w.options.Restartable = true }},
	{"Jitter", func(w *world) { w.options.Jitter = 30 * time.Second }},
	{"CatchUp", func(w *world) { w.options.CatchUp = 30 * time.Second }},
	{"EveryTime", (*world).setEveryTime},
	{"ShutdownTimeout", func(w *world) { w.config.ShutdownTimeout = 4 * time.Second }},
	{"MaxRuns", func(w *world) { w.config.MaxRuns = 1 }},
	{"wrong clocks", func(w *world) { w.wrongClocks = true }},
}

var events = []feature{
	{"trigger", func(w *world) { w.operate(&w.triggers, "trigger", withoutTime(jobs.Trigger)) }},
	{"cancel", func(w *world) { w.operate(&w.cancels, "cancel", withoutTime(jobs.Cancel)) }},
	{"pause", (*world).pause},
	{"rerun", (*world).rerun},
	{"rerun all", (*world).rerunAll},
	{"dismiss", (*world).dismiss},
	{"backfill", (*world).backfill},
	{"dismiss a range", (*world).dismissRange},
	fault(deployment+"switch of EveryTime", func(w *world, _ int, d time.Duration) { w.switchEveryTime(d / 4) }),
	{"failures", func(w *world) { w.withLock(func() { w.behavior = failing }) }},
	{"broken replica", func(w *world) {
		r := w.replicas[w.pickReplica()]
		r.broken.Store(true)
		w.undo = append(w.undo, func() { r.broken.Store(false) })
	}},
	fault("crash", func(w *world, i int, d time.Duration) {
		if w.random.IntN(2) == 0 { // after a random store call, so at any step of the protocol
			w.replicas[i].callsUntilDeath.Store(1 + w.random.Int64N(32))
			time.Sleep(d / 4)
		}
		w.kill(i)
		time.Sleep(d / 4)
		w.replace(i, w.current)
	}),
	fault("all replicas crash", func(w *world, _ int, d time.Duration) {
		w.eachReplica(w.kill)
		time.Sleep(2 * d)
		w.startAll()
	}),
	fault("partition", func(w *world, i int, d time.Duration) { cut(d, w.replicas[i]) }),
	fault("outage", func(w *world, _ int, d time.Duration) {
		cut(d, w.replicas[:]...)
		if w.disturb != nil {
			w.disturb()
		}
	}),
	fault("lost responses", func(w *world, _ int, d time.Duration) {
		w.withLock(func() { w.behavior = failing }) // so that runs end and start
		w.eachReplica(func(i int) { w.replicas[i].lossy.Store(true) })
		time.Sleep(d)
		w.eachReplica(func(i int) { w.replicas[i].lossy.Store(false) })
	}),
	{"restart", func(w *world) { w.replace(w.pickReplica(), w.current) }},
	fault(deployment+"rollout", func(w *world, _ int, d time.Duration) { w.rollOut(w.newRelease(), d/4) }),
	fault(deployment+"rollback", func(w *world, _ int, d time.Duration) { w.rollOut(w.previous, d/4) }),
	fault(deployment+"canary", func(w *world, i int, d time.Duration) { // no start follows it that could repair the records
		r := w.newRelease()
		r.brokenMigration = w.random.IntN(2) == 0
		canary := w.start(len(w.replicas), r)
		time.Sleep(2 * d)
		w.stop(canary)
		<-canary.done
	}),
	fault(deployment+"scaling to zero", func(w *world, _ int, d time.Duration) {
		w.eachReplica(func(i int) {
			w.signal(i)
			time.Sleep(d / 4)
		})
		w.startAll()
	}),
}

// deployment starts the name of a fault that may delay runs, but excuses no crash.
const deployment = "orderly "

// fault returns an event that calls f with a replica and a duration.
func fault(name string, f func(w *world, i int, d time.Duration)) feature {
	return feature{name, func(w *world) {
		w.recordFault(name, func() { f(w, w.pickReplica(), time.Duration(w.random.Int64N(int64(40*time.Second)))) })
	}}
}

// skewClock makes one replica's clock wrong until the end of the round.
func (w *world) skewClock() {
	r, d := w.replicas[w.pickReplica()], time.Duration(w.random.Int64N(int64(40*time.Second)))
	r.clockSkew.Store(int64([]time.Duration{d, -d, time.Hour, -time.Hour}[w.random.IntN(4)]))
	w.undo = append(w.undo, func() { r.clockSkew.Store(0) })
}

// pickReplica mostly returns the replica that is running the job.
func (w *world) pickReplica() int {
	i, prefersHolder := w.random.IntN(len(w.replicas)), w.random.IntN(4) > 0
	if c := w.runningCall(); c != nil && prefersHolder && slices.Contains(w.replicas[:], c.replica) {
		return slices.Index(w.replicas[:], c.replica)
	}
	return i
}

func cut(d time.Duration, replicas ...*replica) {
	for _, r := range replicas {
		r.cut.Store(true)
		defer r.cut.Store(false)
	}
	time.Sleep(d)
}
