package jobrecord

import (
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// The states of a job. If several apply, Status.State is the first.
const (
	StateUnreadable = "unreadable" // the record is damaged or from a newer version; LastFailure has the reason
	StateHung       = "hung"       // a run has not ended within OverdueAfter of its timeout or cancellation
	StatePaused     = "paused"
	StateCrashed    = "crashed" // a run lost its lease, and no replica has taken over yet
	StateRunning    = "running"
	StateUnheld     = "unheld"   // a loop, or at least one shard, has no holder
	StateOverdue    = "overdue"  // a run that is due has waited for longer than OverdueAfter
	StateRetrying   = "retrying" // the last attempt did not succeed, and another will follow
	StateDone       = "done"     // the latest version of a start-up task has succeeded
	StateSkipped    = "skipped"  // the latest scheduled time was too late to run
	StateCanceled   = "canceled" // an operator ended the last run
	StateFailed     = "failed"   // the last run did not succeed
	StateIdle       = "idle"
)

// ProblemConflict is the entry of Status.Problems for a job whose replicas disagree about its definition.
const ProblemConflict = "conflict"

// ProblemUnfinished is the entry of Status.Problems for a job with EveryTime that has a time without a success and
// without attempts of its own left.
const ProblemUnfinished = "unfinished"

// ProblemStates lists the states that need attention, the most urgent first.
var ProblemStates = []string{StateUnreadable, StateHung, StateCrashed, StateOverdue, StateUnheld, StateFailed, StateSkipped, StateRetrying}

// Problems returns the problems that the State and Conflict of s imply. A run that starts again after an interruption is no
// problem, because every rollout causes that.
func Problems(s Status) (problems []string) {
	restarting := s.State == StateRetrying && s.LastFailure != nil && s.LastFailure.Outcome == Interrupted
	if slices.Contains(ProblemStates, s.State) && !restarting {
		problems = append(problems, s.State)
	}
	if s.Conflict != "" {
		problems = append(problems, ProblemConflict)
	}
	return problems
}

// OverdueAfter is how late a run may start before its job is overdue.
const OverdueAfter = time.Minute

// Status is the state of a job, as shown to operators.
type Status struct {
	Name  string `json:"name"`
	Kind  string `json:"kind"`
	State string `json:"state"`

	// Problems lists why the job needs an operator's attention: one of ProblemStates, ProblemUnfinished and
	// ProblemConflict, as they apply. The command, the status page and the metrics all use this field, so that they agree.
	Problems []string `json:"problems,omitempty"`

	Holder string `json:"holder,omitempty"` // the owner of the job's lease; empty for shards
	URL    string `json:"url,omitempty"`    // the URL that the holder advertises

	Schedule string    `json:"schedule,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Next     time.Time `json:"next,omitzero"`    // the next scheduled time, plus the jitter; in the past if it is late
	RetryAt  time.Time `json:"retryAt,omitzero"` // when the next attempt is due

	Upcoming []time.Time `json:"upcoming,omitempty"` // Next and the two times after it; only in a result of jobs.Get
	Conflict string      `json:"conflict,omitempty"` // another definition of the job, which running replicas have had for 10 minutes or more

	OffsetMillis      int64   `json:"offsetMillis,omitempty"` // the delay that the jitter adds to each scheduled time
	EveryTime         bool    `json:"everyTime,omitempty"`
	Unfinished        []Range `json:"unfinished,omitempty"`        // the times that have an outcome but no success, the oldest first
	UnfinishedDropped int     `json:"unfinishedDropped,omitempty"` // the number of such times for which the record had no room

	Triggered   bool      `json:"triggered,omitempty"`  // a requested run has not started yet
	PausedSince time.Time `json:"pausedSince,omitzero"` // zero unless the job is paused
	PausedUntil time.Time `json:"pausedUntil,omitzero"` // zero if the pause has no limit

	Shards     int `json:"shards,omitempty"`
	ShardsHeld int `json:"shardsHeld,omitempty"`

	Current     *Result  `json:"current,omitempty"` // the run in progress; nil for shards
	LastSuccess *Result  `json:"lastSuccess,omitempty"`
	LastFailure *Result  `json:"lastFailure,omitempty"` // failed, crashed, canceled or, except in a loop, interrupted
	Recent      []Result `json:"recent,omitempty"`      // the newest first
	Counts      Counts   `json:"counts"`
}

// Statuses returns the status at now of each job whose record is in leases, sorted by name. leases
// must be sorted by name and include the jobs' own leases and shards, as a result of List does. A removed job
// is omitted unless it is running.
//
// A run whose grant has ended counts as crashed, even if no replica has recorded that yet. If leases is not an atomic
// snapshot, a run that has just started can wrongly appear as crashed.
func Statuses(leases []lease.Record, now time.Time) []Status {
	return StatusesWith(assumeEvenSpacing, leases, now)
}

// assumeEvenSpacing is the Parser of a reader that has no cron parser. A reader needs one only to split a range of which
// an earlier release has rerun a time.
func assumeEvenSpacing(g Range) lease.Schedule {
	step := g.Through.Sub(g.From) / time.Duration(max(g.Times-1, 1))
	if step <= 0 {
		return nil
	}
	return func(t time.Time) time.Time { return g.From.Add((t.Sub(g.From) + step).Truncate(step)) }
}

// StatusesWith is Statuses for a reader that can evaluate schedules.
func StatusesWith(parse Parser, leases []lease.Record, now time.Time) []Status {
	var statuses []Status
	for _, companion := range leases {
		name, ok := strings.CutSuffix(companion.Name, Suffix)
		if !ok || len(companion.Data) == 0 {
			continue
		}
		r, err := Decode(companion.Data)
		if err != nil {
			statuses = append(statuses, Status{
				Name: name, State: StateUnreadable, Problems: []string{StateUnreadable}, LastFailure: &Result{Outcome: Failed, Error: err.Error()},
			})
			continue
		}
		r.Reconcile(parse)
		if s := deriveStatus(name, r, leases, now); r.Removed.IsZero() || s.Current != nil {
			statuses = append(statuses, s)
		}
	}
	slices.SortFunc(statuses, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return statuses
}

func deriveStatus(name string, r *Record, leases []lease.Record, now time.Time) Status {
	var jobLease lease.Record
	if rest := leasesFrom(leases, name); len(rest) > 0 && rest[0].Name == name {
		jobLease = rest[0]
	}
	crashed := r.Current != nil && r.Current.Token != jobLease.Token
	owesTimes := r.owesTimes() // a crash that no replica has recorded may still get an attempt
	if crashed {
		r.Add(r.Crash())
		r.Current = nil
	}
	s := Status{
		Name: name, Kind: r.Kind, Holder: jobLease.Owner, URL: r.URLs[ReplicaKey(jobLease.Owner)],
		Schedule: r.Schedule, Zone: r.Zone, OffsetMillis: r.OffsetMillis, Shards: r.Shards,
		Current: r.Current, LastSuccess: r.LastSuccess, LastFailure: r.LastFailure, Recent: r.Recent, Counts: r.Counts,
	}
	if !r.Next.IsZero() {
		s.Next = r.Next.Add(r.Offset())
	}
	if r.Conflict.Lasting(now) {
		s.Conflict = r.Conflict.Other
	}
	if r.Pause.Active(now) {
		s.PausedSince, s.PausedUntil = r.Pause.Since, r.Pause.Until
	}
	if r.Kind == KindShards {
		s.ShardsHeld = countHeld(leases, ShardPrefix(name))
	}
	late := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) > OverdueAfter }
	overdue, failing := late(s.Next), ""
	if r.Kind == KindCron {
		s.EveryTime, s.Unfinished, s.UnfinishedDropped = r.EveryTime, r.Unfinished, r.Dropped
		if r.Failing != nil {
			failing = r.Failing.State
		}
	}
	for _, g := range s.Unfinished {
		overdue, s.Triggered = overdue || late(g.Rerun), s.Triggered || !g.Rerun.IsZero()
	}
	for _, q := range r.Tasks {
		overdue = overdue || late(q.At) && r.Kind == KindCron
		if q.Reason == Scheduled {
			s.Next = slices.MinFunc([]time.Time{s.Next, q.At}, time.Time.Compare)
		} else if q.IsRequest() {
			s.Triggered = true
		} else if s.RetryAt.IsZero() || q.At.Before(s.RetryAt) {
			s.RetryAt = q.At
		}
	}
	switch control := r.CurrentControl(); {
	case control != nil && late(control.Deadline):
		s.State = StateHung
	case r.Pause.Active(now):
		s.State = StatePaused
	case crashed:
		s.State = StateCrashed
	case r.Current != nil || r.Kind == KindShards && s.ShardsHeld >= r.Shards:
		s.State = StateRunning
	case r.Kind == KindShards || r.Kind == KindLoop && !jobLease.Held():
		s.State = StateUnheld
	case overdue:
		s.State = StateOverdue
	case !s.RetryAt.IsZero() || r.Kind == KindLoop && r.LastRunFailed():
		s.State = StateRetrying
	case len(r.Versions) > 0 && (r.Versions[len(r.Versions)-1].Succeeded || r.LastFailure != nil && r.LastFailure.Token == r.Abandoned):
		s.State = StateDone
	case failing == StateSkipped && (r.skippedLate() || !r.LastRunFailed()):
		s.State = StateSkipped
	case failing == "" && r.LastRunFailed() && r.LastFailure.Outcome == Canceled:
		s.State = StateCanceled
	case failing != "" || r.LastRunFailed():
		s.State = StateFailed
	default:
		s.State = StateIdle
	}
	s.Problems = Problems(s)
	if failing != "" && s.State == StateRunning && r.Current.Manual && r.Current.ScheduledAt.Before(r.Failing.ScheduledAt) {
		s.Problems = slices.Insert(s.Problems, 0, failing) // the rerun of an older time must not hide it
	}
	if owesTimes && s.EveryTime {
		s.Problems = append(s.Problems, ProblemUnfinished)
	}
	return s
}

// owesTimes reports whether the job has EveryTime, and an unfinished time that only an operator's rerun can finish.
func (r *Record) owesTimes() bool {
	owed := CountTimes(r.Unfinished)
	discount := func(t time.Time, manual bool) {
		if !manual && slices.ContainsFunc(r.Unfinished, func(g Range) bool { return g.Spans(t) }) {
			owed--
		}
	}
	for _, t := range r.Tasks {
		discount(t.ScheduledAt, t.Manual)
	}
	if r.Current != nil {
		discount(r.Current.ScheduledAt, r.Current.Manual)
	}
	return r.EveryTime && owed+r.Dropped > 0
}

// skippedLate reports whether the newest outcome is a time that was skipped because of CatchUp.
func (r *Record) skippedLate() bool {
	return r.Kind == KindCron && len(r.Recent) > 0 && r.Recent[0].Outcome == Skipped && strings.HasPrefix(r.Recent[0].Error, ReasonLate)
}

// LastRunFailed reports whether the last run is the one in LastFailure, and is neither abandoned nor a run of another kind of
// job. It orders runs by token, because clocks may be wrong.
func (r *Record) LastRunFailed() bool {
	failure, success := r.LastFailure, r.LastSuccess
	if failure == nil || KindOf(*failure) != r.Kind || r.Abandoned != 0 && failure.Token == r.Abandoned {
		return false
	}
	return success == nil || failure.Token > success.Token || failure.Token == success.Token && failure.Ended.After(success.Ended)
}

// leasesFrom returns the leases whose names are not less than name.
func leasesFrom(leases []lease.Record, name string) []lease.Record {
	i, _ := slices.BinarySearchFunc(leases, name, func(r lease.Record, name string) int { return strings.Compare(r.Name, name) })
	return leases[i:]
}

func countHeld(leases []lease.Record, prefix string) (held int) {
	for _, r := range leasesFrom(leases, prefix) {
		if !strings.HasPrefix(r.Name, prefix) {
			break
		}
		if r.Held() {
			held++
		}
	}
	return held
}
