package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	yieldPause  = time.Minute            // least time between two leaderships that are given up for a slow disk
	quickAppend = 250 * time.Millisecond // longest time in which a quick disk stores entries
)

// DiskIsSlow hands leadership over, if this server leads and a voter has a quicker disk:
// every short lease would expire before its grant arrives (upstream issue 503).
func (r *Replica) DiskIsSlow() {
	quick := slices.DeleteFunc(r.Members().others(r.cfg.Self), func(id string) bool {
		took, ok := r.shim.LastAppendDuration(id)
		return !ok || took > quickAppend
	})
	if r.raft.State() != raft.Leader || len(quick) == 0 {
		return
	}
	r.mu.Lock()
	soon := !r.yielded.IsZero() && time.Since(r.yielded) < yieldPause
	if !soon {
		r.yielded = time.Now()
	}
	r.mu.Unlock()
	if !soon {
		r.log.Warn("disk is slow, transferring leadership")
		r.handOver(quick)
	}
}

// Snapshot takes one that leaves so many entries in the log. It bounds the log by
// its size, where raft counts entries.
func (r *Replica) Snapshot(trailing uint64) {
	conf := r.raft.ReloadableConfig()
	conf.TrailingLogs = trailing
	if err := r.raft.ReloadConfig(conf); err != nil {
		r.log.Warn("cannot set the length of the log", "err", err)
	}
	if err := r.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		r.log.Warn("cannot take snapshot", "err", err)
	}
}
