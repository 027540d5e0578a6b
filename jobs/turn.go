package jobs

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// Replicas do not know each other. They decide who starts a run by how long each waits, its turn, before it competes for
// the lease. So a dead replica delays nothing, and safety does not depend on any of these times.
const (
	// turnSpread is the range of the random turn for a scheduled time. It is far above the differences in clock and latency
	// between healthy replicas, which would otherwise always favor the same one.
	turnSpread = 250 * time.Millisecond

	// failedTurn is added for a replica whose last run of the job failed.
	failedTurn = 2 * turnSpread

	// maxTurn is above the turn of every replica for a scheduled time.
	maxTurn = time.Second

	maxRestartTurn = 6 * time.Second
)

// turns remembers this replica's turn for each run that is waiting.
type turns struct {
	scheduledAt time.Time
	random      time.Duration // the turn for scheduledAt
	requests    map[jobrecord.Request]requestTurn
}

type requestTurn struct {
	turn    time.Duration
	startAt time.Time
}

// forScheduledTime returns how long after a scheduled time is due this replica competes for it.
func (t *turns) forScheduledTime(j *job, r *jobrecord.Record, at time.Time) time.Duration {
	if !t.scheduledAt.Equal(at) {
		t.scheduledAt, t.random = at, rand.N(turnSpread).Truncate(time.Millisecond)
	}
	if j.failedLast(r) {
		return failedTurn + t.random
	}
	return t.random
}

// failedLast reports whether the latest run on this replica that the record keeps has failed.
func (j *job) failedLast(r *jobrecord.Record) bool {
	own := func(result Result) bool { return result.Replica == j.config.Replica }
	if i := slices.IndexFunc(r.Recent, own); i >= 0 {
		return r.Recent[i].Outcome == jobrecord.Failed || r.Recent[i].Outcome == jobrecord.Crashed
	}
	return r.LastRunFailed() && own(*r.LastFailure)
}

// checkDue reports whether this replica may start q, and how late q is by then. If it may not yet, checkDue shortens p.wait
// so that the planner runs again in time. It waits on the local clock, and for no longer than the backoff, so a replica
// with a wrong clock cannot postpone an attempt.
func (t *turns) checkDue(j *job, p *plan, q jobrecord.Request) (due bool, late time.Duration) {
	own, ok := t.requests[q]
	if !ok {
		var backoff time.Duration
		switch {
		case q.Reason == jobrecord.Restart:
			own.turn = restartTurn(time.Since(j.runner.startedAt))
		case q.Reason == jobrecord.Retried:
			backoff = j.options.backoff(q.Attempt - 1)
			if j.failedLast(p.record) {
				own.turn = min(backoff/4, j.config.pollInterval())
			}
		}
		own.startAt = time.Now().Add(min(q.At.Sub(p.now), backoff) + own.turn)
		waiting := p.record.Requests()
		maps.DeleteFunc(t.requests, func(q jobrecord.Request, _ requestTurn) bool { return !slices.Contains(waiting, q) })
		if t.requests == nil {
			t.requests = map[jobrecord.Request]requestTurn{}
		}
		t.requests[q] = own
	}
	left := time.Until(own.startAt)
	if left > 0 {
		p.wait = min(p.wait, left)
	}
	return left <= 0, p.now.Sub(q.At) - own.turn
}

// restartTurn returns the turn for a run that a shutdown has interrupted. It grows with the replica's uptime, because in a
// rollout the replica that started last is the one that will stay.
func restartTurn(uptime time.Duration) time.Duration {
	return min(time.Duration(math.Log2(1+uptime.Seconds())*float64(400*time.Millisecond)), maxRestartTurn)
}
