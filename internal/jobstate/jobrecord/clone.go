package jobrecord

import (
	"maps"
	"slices"
)

// Clone returns a copy of r that can be changed without affecting r. The two share the elements of Recent, which are most of
// a record and which Add replaces instead of changing them, and the data of parked checkpoints.
func (r *Record) Clone() *Record {
	c := *r
	c.Failing, c.Pause, c.Conflict, c.Control = clonePointer(r.Failing), clonePointer(r.Pause), clonePointer(r.Conflict), clonePointer(r.Control)
	c.Current, c.LastSuccess, c.LastFailure = clonePointer(r.Current), clonePointer(r.LastSuccess), clonePointer(r.LastFailure)
	c.Versions, c.Tasks, c.Unfinished, c.Parked = slices.Clone(r.Versions), slices.Clone(r.Tasks), slices.Clone(r.Unfinished), slices.Clone(r.Parked)
	c.Checkpoint, c.URLs, c.Backfilled = slices.Clone(r.Checkpoint), maps.Clone(r.URLs), slices.Clone(r.Backfilled)
	c.Periods, c.Backfill, c.Deferred = slices.Clone(r.Periods), slices.Clone(r.Backfill), slices.Clone(r.Deferred)
	return &c
}

func clonePointer[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}
