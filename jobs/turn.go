package jobs

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
)

// Replicas do not know each other. They decide who starts a run by how long each waits, its turn, before it competes for
// the lease. So a dead replica delays nothing, and safety does not depend on any of these times.
const (
	// turnSpread is the range of the random turn for a scheduled time. It is far above the differences in clock and latency
	// between healthy replicas, which would otherwise always favor the same one.
	turnSpread = 250 * time.Millisecond

	// batchedTurnStep is the distance between the possible turns where calls share statements, so that many jobs have the same.
	batchedTurnStep = 10 * time.Millisecond

	// failedTurn is added for a replica whose last run of the job failed.
	failedTurn = 2 * turnSpread

	maxRestartTurn = 6 * time.Second

	// failureMemory is how many times its own duration a failed run counts against its replica, at least. So a replica
	// that hangs until the timeout blocks the job for at most a twentieth of the time.
	failureMemory = 20
)

// turns decides this replica's turn for the tasks of one job.
type turns struct {
	job     *job
	seed    uint64
	seen    map[jobrecord.Task]time.Time // when this replica first saw each task, on its monotonic clock
	yielded []jobrecord.Task             // the further attempts that it leaves to other replicas for now
}

// reconsider makes the replica decide again about the attempts that it has yielded.
func (t *turns) reconsider() { t.yielded = nil }

// at returns the turns for a change.
func (t *turns) at(c *jobrules.Change) jobrules.Turn {
	j, failed, failedAt := t.job, t.failedLast(c.Record, c.Now), t.job.rules.OwnFailure.Ended
	maps.DeleteFunc(t.seen, func(task jobrecord.Task, _ time.Time) bool {
		return !c.IsQueued(task.ScheduledAt) || len(t.seen) > 4*jobrules.MaxTasks
	})
	return func(task jobrecord.Task) (wait, turn time.Duration) {
		if task.Reason == jobrecord.Scheduled {
			random := rand.NewPCG(t.seed, uint64(task.At.UnixMilli())).Uint64()
			turn = time.Duration(random % uint64(turnSpread)).Truncate(time.Millisecond)
			if j.runner.batching != nil {
				turn = turn.Truncate(batchedTurnStep)
			}
			if failed {
				turn += failedTurn
			}
			wait = task.At.Sub(c.Now) + turn
		} else {
			wait, turn = t.forWaiting(task, c.Now, failed)
		}
		// What became due during the failed run is due for the other replicas only once they have seen that run end.
		if since := c.Now.Sub(failedAt); failed && since >= 0 && !task.At.After(failedAt) {
			wait, turn = max(wait, j.runner.noticeTime()-since), max(turn, j.runner.noticeTime())
		}
		if slices.Contains(t.yielded, task) {
			wait = jobrules.Yielded
		}
		return wait, turn
	}
}

// forWaiting returns the turn for a task other than a scheduled time. It waits on the monotonic clock, and for no longer than
// the backoff, so a replica or an operator with a wrong clock cannot postpone the task.
func (t *turns) forWaiting(task jobrecord.Task, now time.Time, failed bool) (wait, turn time.Duration) {
	j := t.job
	seen, ok := t.seen[task]
	if !ok {
		seen = time.Now()
		t.seen[task] = seen
	}
	var backoff time.Duration
	switch {
	case task.Reason == jobrecord.Restart && j.options.Restartable:
		turn = restartTurn(seen.Sub(j.runner.startedAt))
		if failed {
			turn += maxRestartTurn
		}
	case task.Reason == jobrecord.Retried:
		backoff = j.rules.BackoffAfter(task.Attempt - 1)
	}
	if failed {
		turn += max(min(backoff/4, j.config.pollInterval()), j.runner.noticeTime()-backoff)
	}
	return min(task.At.Sub(now), backoff-time.Since(seen)) + turn, turn
}

// noticeTime returns how long the other replicas may need to see a change of a record and take their turn.
func (r *Runner) noticeTime() time.Duration {
	if r.shardWatch != nil {
		return failedTurn
	}
	return r.config.pollInterval() + turnSpread
}

// failedLast reports whether the latest run on this replica has failed, and not long ago.
func (t *turns) failedLast(r *jobrecord.Record, now time.Time) bool {
	own := t.job.rules.OwnFailure
	return now.Sub(own.Ended).Abs() < failureMemory*own.Ended.Sub(own.Started) || failedLastOn(r, t.job.config.Replica)
}

// failedLastOn reports whether the latest run on a replica that the record keeps has failed.
func failedLastOn(r *jobrecord.Record, replica string) bool {
	if i := slices.IndexFunc(r.Recent, func(o Result) bool { return o.Replica == replica }); i >= 0 {
		return isFailure(r.Recent[i])
	}
	return r.LastRunFailed() && r.LastFailure.Replica == replica
}

func isFailure(o Result) bool { return o.Outcome == OutcomeFailed || o.Outcome == OutcomeCrashed }

// restartTurn returns the turn for a run that a shutdown has interrupted. It grows with the replica's uptime, because in a
// rollout the replica that started last is the one that will stay.
func restartTurn(uptime time.Duration) time.Duration {
	return min(time.Duration(math.Log2(1+uptime.Seconds())*float64(400*time.Millisecond)), maxRestartTurn)
}
