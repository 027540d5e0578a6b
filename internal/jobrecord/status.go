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
	StatePaused     = "paused"
	StateCrashed    = "crashed" // a run lost its lease, and no replica has taken over yet
	StateRunning    = "running"
	StateUnheld     = "unheld"   // a loop, or at least one shard, has no holder
	StateOverdue    = "overdue"  // a scheduled time or a trigger has waited for longer than OverdueAfter
	StateRetrying   = "retrying" // the last attempt did not succeed, and another will follow
	StateDone       = "done"     // the latest version of a start-up task has succeeded
	StateFailed     = "failed"   // the last run did not succeed
	StateIdle       = "idle"
)

// OverdueAfter is how late a run may start before its job is overdue.
const OverdueAfter = time.Minute

// Status is the state of a job, as shown to operators.
type Status struct {
	Name  string `json:"name"`
	Kind  string `json:"kind"`
	State string `json:"state"`

	Holder string `json:"holder,omitempty"` // the owner of the job's lease; empty for shards
	URL    string `json:"url,omitempty"`    // the URL that the holder advertises

	Schedule string    `json:"schedule,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Next     time.Time `json:"next,omitzero"`    // the next scheduled time; in the past if it is late
	RetryAt  time.Time `json:"retryAt,omitzero"` // when the next attempt is due

	Triggered   bool      `json:"triggered,omitempty"`  // a requested run has not started yet
	PausedSince time.Time `json:"pausedSince,omitzero"` // zero unless the job is paused
	PausedUntil time.Time `json:"pausedUntil,omitzero"` // zero if the pause has no limit

	Shards     int `json:"shards,omitempty"`
	ShardsHeld int `json:"shardsHeld,omitempty"`

	Current     *Result  `json:"current,omitempty"` // the run in progress; nil for shards
	LastSuccess *Result  `json:"lastSuccess,omitempty"`
	LastFailure *Result  `json:"lastFailure,omitempty"` // failed, crashed or, except in a loop, interrupted
	Recent      []Result `json:"recent,omitempty"`      // the newest first
	Counts      Counts   `json:"counts"`
}

// Statuses returns the status at now of each job whose record is in leases, sorted by name. leases
// must be sorted by name and include the jobs' own leases and shards, as a result of List does.
//
// A run whose grant has ended counts as crashed, even if no replica has recorded that yet. If leases is not an atomic
// snapshot, a run that has just started can wrongly appear as crashed.
func Statuses(leases []lease.Record, now time.Time) []Status {
	var statuses []Status
	for _, companion := range leases {
		name, ok := strings.CutSuffix(companion.Name, Suffix)
		if ok && len(companion.Data) > 0 {
			statuses = append(statuses, deriveStatus(name, companion.Data, leases, now))
		}
	}
	slices.SortFunc(statuses, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return statuses
}

func deriveStatus(name string, data []byte, leases []lease.Record, now time.Time) Status {
	r, err := Decode(data)
	if err != nil {
		return Status{Name: name, State: StateUnreadable, LastFailure: &Result{Outcome: Failed, Error: err.Error()}}
	}
	var jobLease lease.Record
	if rest := leasesFrom(leases, name); len(rest) > 0 && rest[0].Name == name {
		jobLease = rest[0]
	}
	crashed := r.Current != nil && r.Current.Token != jobLease.Token
	if crashed {
		r.Add(r.Crash())
		r.Current = nil
	}
	s := Status{
		Name: name, Kind: r.Kind, Holder: jobLease.Owner, URL: r.URLs[ReplicaKey(jobLease.Owner)],
		Schedule: r.Schedule, Zone: r.Zone, Next: r.Next, Triggered: !r.Trigger.IsZero(), Shards: r.Shards,
		Current: r.Current, LastSuccess: r.LastSuccess, LastFailure: r.LastFailure, Recent: r.Recent, Counts: r.Counts,
	}
	if r.Retry != nil {
		s.RetryAt = r.Retry.At
	}
	if r.Kind == KindShards {
		s.ShardsHeld = countHeld(leases, ShardPrefix(name))
	}
	late := func(t time.Time) bool { return !t.IsZero() && now.Sub(t) > OverdueAfter }
	switch {
	case r.Pause.Active(now):
		s.State, s.PausedSince, s.PausedUntil = StatePaused, r.Pause.Since, r.Pause.Until
	case crashed:
		s.State = StateCrashed
	case r.Current != nil || r.Kind == KindShards && s.ShardsHeld >= r.Shards:
		s.State = StateRunning
	case r.Kind == KindShards || r.Kind == KindLoop && !jobLease.Held():
		s.State = StateUnheld
	case late(r.Next) || late(r.Trigger):
		s.State = StateOverdue
	case r.Retry != nil || r.Kind == KindLoop && r.lastRunFailed():
		s.State = StateRetrying
	case len(r.Versions) > 0 && r.Versions[len(r.Versions)-1].Succeeded:
		s.State = StateDone
	case r.lastRunFailed():
		s.State = StateFailed
	default:
		s.State = StateIdle
	}
	return s
}

// lastRunFailed reports whether the last run is the one in LastFailure. It orders runs by token, because clocks may
// be wrong.
func (r *Record) lastRunFailed() bool {
	failure, success := r.LastFailure, r.LastSuccess
	if failure == nil || success == nil {
		return failure != nil
	}
	return failure.Token > success.Token || failure.Token == success.Token && failure.Ended.After(success.Ended)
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
