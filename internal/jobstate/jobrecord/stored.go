package jobrecord

import (
	"bytes"
	"slices"
	"time"
)

// stored is a Record as JSON. It spreads the tasks over the fields in which earlier releases look for them, so that
// their replicas can share the job.
type stored struct {
	Record
	Trigger time.Time      `json:"trigger,omitzero"`
	Retry   *storedRetry   `json:"retry,omitempty"`   // the run in LastFailure gets another attempt
	Restart uint64         `json:"restart,omitempty"` // the token of LastFailure, if that run starts again as the same attempt
	Waiting []Task         `json:"waiting,omitempty"` // all other tasks
	Parked  []storedParked `json:"parked,omitempty"`
	Noted   position       `json:"noted,omitzero"`
}

type storedRetry struct {
	At time.Time `json:"at"`
}

type storedParked struct {
	Parked
	Same bool `json:"same,omitempty"` // the data is that of Record.Checkpoint, and a second copy may not fit
}

// position is a point in the sequence of a job's outcomes.
type position struct {
	Token   uint64 `json:"token,omitempty"`   // of the latest run
	Skipped uint64 `json:"skipped,omitempty"` // the value of Counts.Skipped
}

// isHealthy reports whether the record has only successes. Noting those again changes nothing, so it stores no position.
func (r *Record) isHealthy() bool {
	return len(r.Unfinished)+r.Dropped == 0 && r.Failing == nil && !r.LastRunFailed() &&
		!slices.ContainsFunc(r.Recent, func(o Result) bool { return o.Outcome != Succeeded })
}

func (r *Record) toStored() *stored {
	s, f := &stored{Record: *r}, r.LastFailure
	for _, t := range r.Tasks {
		follows := r.Current == nil && r.LastRunFailed() && t.ScheduledAt.Equal(f.ScheduledAt) && t.Manual == f.Manual
		switch {
		case t.Reason == Triggered:
			s.Trigger = t.ScheduledAt
		case follows && t.Reason == Retried:
			s.Retry = &storedRetry{t.At}
		case follows && t.Reason == Restart && t.At.Equal(f.Ended):
			s.Restart = f.Token
			if !t.RetryAt.IsZero() { // for the release that knows no restarts
				s.Retry = &storedRetry{t.RetryAt}
			}
		default:
			s.Waiting = append(s.Waiting, t)
		}
	}
	for _, p := range r.Parked {
		same := !p.Lasting && len(p.Data) > 0 && bytes.Equal(p.Data, r.Checkpoint)
		if same {
			p.Data = nil
		}
		s.Parked = append(s.Parked, storedParked{p, same})
	}
	if !r.isHealthy() {
		s.Noted = r.noted
	}
	return s
}

func (s *stored) toRecord() *Record {
	r, f := &s.Record, s.LastFailure
	if !s.Trigger.IsZero() {
		r.Tasks = []Task{{Reason: Triggered, ScheduledAt: s.Trigger, Manual: true, Attempt: 1, At: s.Trigger}}
	}
	r.Tasks, r.noted = append(r.Tasks, s.Waiting...), s.Noted
	var retryAt time.Time
	if s.Retry != nil {
		retryAt = s.Retry.At
	}
	switch {
	case f == nil || KindOf(*f) != r.Kind:
	case s.Restart == f.Token && r.Current == nil && r.LastRunFailed():
		r.Tasks = append(r.Tasks, Task{Restart, f.ScheduledAt, f.Manual, f.Attempt, f.Ended, retryAt})
	case s.Retry != nil:
		r.Tasks = append(r.Tasks, Task{Reason: Retried, ScheduledAt: f.ScheduledAt, Manual: f.Manual, Attempt: f.Attempt + 1, At: retryAt})
	}
	r.Tasks = slices.DeleteFunc(r.Tasks, r.isObsolete)
	for _, p := range s.Parked {
		if p.Same {
			p.Data = r.Checkpoint
		}
		r.Parked = append(r.Parked, p.Parked)
	}
	for i, v := range r.Versions {
		if f != nil && f.Outcome == Canceled && f.Version == v.Version {
			r.Versions[i].Canceled = f.Token
		}
	}
	return r
}

// isObsolete reports whether the first release, which does not clear Waiting, has changed the job's kind or run a later
// time since t was stored.
func (r *Record) isObsolete(t Task) bool {
	later := func(o *Result) bool {
		return o != nil && !o.Manual && o.ScheduledAt.After(t.ScheduledAt) && o.Started.After(t.At)
	}
	return r.Kind != KindCron && !t.ScheduledAt.IsZero() ||
		!t.Manual && t.Reason != Scheduled && !r.EveryTime && (later(r.LastSuccess) || later(r.LastFailure))
}

// Reconcile notes the outcomes that replicas of earlier releases have recorded, as far as the record still has them. Such
// replicas keep the unfinished times, but do not update them. Call it before you use or change those times.
func (r *Record) Reconcile(parse Parser) {
	r.parse = parse
	if r.isHealthy() && r.LastSuccess != nil && KindOf(*r.LastSuccess) == KindCron && len(r.Parked) == 0 {
		r.noted = position{r.LastSuccess.Token, r.Counts.Skipped}
		return
	}
	var missed []Result // the newest first
	skips := int(r.Counts.Skipped - min(r.noted.Skipped, r.Counts.Skipped))
	for _, o := range r.Recent {
		switch {
		case o.Outcome == Skipped && skips > 0:
			if o.Times > skips { // it was merged with skips that are already noted
				next, _ := r.scheduleOf(r.rangeOf(o))
				for ; o.Times > skips && o.ScheduledAt.Before(o.Through); o.Times-- {
					o.ScheduledAt = next(o.ScheduledAt).UTC()
				}
			}
			missed, skips = append(missed, o), skips-o.Times
		case o.Token > r.noted.Token:
			missed = append(missed, o)
		}
	}
	if f := r.LastFailure; r.LastRunFailed() && f.Token > r.noted.Token && !slices.Contains(missed, *f) {
		missed = append(missed, *f)
	}
	for _, o := range slices.Backward(missed) {
		r.note(o)
	}
	r.noted.Skipped = r.Counts.Skipped
}

// IsMaintained reports whether the replica that wrote the definition would write it again after another has replaced it,
// and obeys reruns. Those of the first release do neither.
func (r *Record) IsMaintained() bool { return r.DefinedAs == r.Definition() }
