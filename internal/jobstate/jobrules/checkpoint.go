package jobrules

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

const (
	// MaxCheckpoints is the size limit in bytes of all checkpoints in one record.
	MaxCheckpoints = 36 << 10

	// parkingRoom is what a record can grow by from a checkpoint to the start of the next run, which parks it.
	parkingRoom = 512
)

// switchCheckpoint makes Record.Checkpoint that of run. Until then it belongs to the last run, so it is parked first if that
// run's work will continue from it. Only a start changes its owner, so no run can overwrite the progress of another.
func (c *Change) switchCheckpoint(run *jobrecord.Result) {
	r, p, last := c.Record, c.replica, c.Record.LastFailure
	belongsTo := func(o *jobrecord.Result) func(jobrecord.Parked) bool {
		return func(k jobrecord.Parked) bool { return k.ScheduledAt.Equal(o.ScheduledAt) && k.Version == o.Version }
	}
	if r.LastRunFailed() {
		next, waits := r.TaskFor(last.ScheduledAt)
		restarts := waits && last.Outcome == jobrecord.Interrupted && next.Reason != jobrecord.Retried && r.Borrowed != last.Token
		lasting := (p.EveryTime || r.EveryTime) && len(r.Checkpoint) > 0
		if restarts || lasting {
			parked := jobrecord.Parked{ScheduledAt: last.ScheduledAt, Version: last.Version, Data: r.Checkpoint, Lasting: lasting}
			r.Parked = append(slices.DeleteFunc(r.Parked, belongsTo(last)), parked)
		}
	}
	r.Borrowed = 0
	switch i := slices.IndexFunc(r.Parked, belongsTo(run)); {
	case i >= 0:
		r.Checkpoint = r.Parked[i].Data
		r.Parked = slices.Delete(r.Parked, i, i+1)
	case p.EveryTime || r.EveryTime && r.LastRunFailed(), p.Kind == jobrecord.KindStartup && versionIndex(r, p.Version) != max(len(r.Versions)-1, 0):
		r.Checkpoint = nil
	case p.Restartable && p.Kind == jobrecord.KindCron:
		r.Borrowed = run.Token
	}
	r.Parked = slices.DeleteFunc(r.Parked, func(k jobrecord.Parked) bool {
		if k.Version != "" {
			return versionIndex(r, k.Version) < 0
		}
		return !k.Lasting && !slices.ContainsFunc(r.Tasks, isFor(k.ScheduledAt))
	})
}

// SaveCheckpoint stores a checkpoint of the current run.
func (c *Change) SaveCheckpoint(data []byte) error {
	r, room := c.Record, MaxCheckpoints
	for _, k := range r.Parked {
		room -= k.Size()
	}
	var f lease.Faults
	switch {
	case len(data) > jobrecord.MaxCheckpoint:
		f.Add("checkpoint size", len(data), fmt.Sprintf("at most %d bytes", jobrecord.MaxCheckpoint))
	case len(data) <= max(room, 0):
	case r.Current.Version != "": // the other versions may never return, and must not block this one
		r.Parked = nil
	default:
		f.Add("checkpoint size", len(data), fmt.Sprintf("at most %d bytes, because %d unfinished runs keep their checkpoints; "+
			`finish them with "raftlease jobs rerun", or give them up with "raftlease jobs dismiss"`, max(room, 0), len(r.Parked)))
	}
	if c.replica.EveryTime && len(data) > len(r.Checkpoint) {
		r.Spare = parkingRoom
	}
	r.Checkpoint, r.Borrowed = bytes.Clone(data), 0
	return f.Err()
}
