package jobrecord

import (
	"slices"
	"time"
)

// The reasons for a Request.
const (
	Rerun   = "rerun"   // an operator asked for the time again
	Retried = "retry"   // an attempt did not succeed
	Restart = "restart" // an orderly shutdown interrupted an attempt
)

// MaxReruns is the number of waiting runs at which a record accepts no further rerun.
const MaxReruns = 16

// Request is a run that waits to start, other than a trigger or the first attempt at a scheduled time.
type Request struct {
	Reason      string    `json:"reason"`
	ScheduledAt time.Time `json:"scheduledAt,omitzero"`
	Manual      bool      `json:"manual,omitempty"`
	Attempt     int       `json:"attempt"`
	At          time.Time `json:"at"` // when it is due
}

// Requests returns the waiting runs, the oldest first.
//
// The attempt that follows LastFailure is stored as Retry, so that a replica of any release can start it. It moves to
// Waiting only when another run starts before it. Earlier releases clear neither Restart nor Waiting, so Requests omits
// what their runs have made obsolete.
func (r *Record) Requests() []Request {
	requests := slices.Clone(r.Waiting)
	switch f := r.LastFailure; {
	case f == nil || f.kind() != r.Kind:
	case r.Restart == f.Token && r.Current == nil && r.LastRunFailed():
		requests = append(requests, Request{Restart, f.ScheduledAt, f.Manual, f.Attempt, f.Ended})
	case r.Retry != nil:
		requests = append(requests, Request{Retried, f.ScheduledAt, f.Manual, f.Attempt + 1, r.Retry.At})
	}
	return slices.DeleteFunc(requests, func(q Request) bool {
		later := func(o *Result) bool {
			return o != nil && !o.Manual && o.ScheduledAt.After(q.ScheduledAt) && o.Started.After(q.At)
		}
		return r.Kind != KindCron && q.Manual || !q.Manual && (later(r.LastSuccess) || later(r.LastFailure))
	})
}

// DropRequests removes the waiting runs for which drop returns true, and reports whether there were any.
func (r *Record) DropRequests(drop func(Request) bool) bool {
	all := r.Requests()
	rest := slices.DeleteFunc(slices.Clone(all), drop)
	if len(rest) < len(all) {
		r.Waiting, r.Retry, r.Restart = rest, nil, 0
	}
	return len(rest) < len(all)
}

// Start makes run the current run. The waiting runs stay, although run's outcome may replace LastFailure.
func (r *Record) Start(run *Result) {
	if r.Kind == KindCron {
		r.Waiting = r.Requests()
	}
	if len(r.Waiting) > 2*MaxReruns { // triggers that all fail must not fill the record with their attempts
		if i := slices.IndexFunc(r.Waiting, func(q Request) bool { return q.Manual && q.Reason != Rerun }); i >= 0 {
			r.Waiting = slices.Delete(r.Waiting, i, i+1)
		}
	}
	r.Current, r.Control, r.Retry, r.Restart = run, nil, nil, 0
}
