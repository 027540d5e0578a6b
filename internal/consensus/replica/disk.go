package replica

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/async"
)

const (
	slowDiskTransferPause = time.Minute            // minimum time between two transfers because of a slow disk
	slowAppendThreshold   = 250 * time.Millisecond // a voter whose last append took longer has a slow disk too
)

// TransferFromSlowDisk transfers leadership if this server leads and another voter has a fast disk. On a leader with a
// slow disk, every short lease would expire before its grant arrives (upstream issue 503).
func (r *Replica) TransferFromSlowDisk() {
	fastVoters := slices.DeleteFunc(r.Members().otherVoters(r.cfg.Self), func(id string) bool {
		took, ok := r.shim.LastAppendDuration(id)
		return !ok || took > slowAppendThreshold
	})
	if r.raft.State() != raft.Leader || len(fastVoters) == 0 {
		return
	}
	r.mu.Lock()
	tooSoon := !r.lastSlowDiskTransfer.IsZero() && time.Since(r.lastSlowDiskTransfer) < slowDiskTransferPause
	if !tooSoon {
		r.lastSlowDiskTransfer = time.Now()
	}
	r.mu.Unlock()
	if !tooSoon {
		r.log.Warn("disk is slow, transferring leadership")
		r.CountForcedTransfer()
		r.transferOrWarn(fastVoters)
	}
}

// Snapshot takes a snapshot, and compacts the log to its last trailing entries. The store calls Snapshot to limit the
// log's size in bytes, because raft can limit only the number of entries.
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

// setStalled records whether the disk is stalled. A stalled server does not lead, and sends no operation to the leader.
// Its clients move to another member, and the operations of its own process wait.
//
// Forwarding needs no disk, but the server's state is frozen. Its jobs would keep their leases without seeing a change,
// such as a shard that they should take, and the other replicas would wait for them.
func (r *Replica) setStalled(stalled bool) {
	if stalled && r.shim.Abdicate() {
		r.CountForcedTransfer()
		if g := r.activeGranter.Load(); g != nil {
			g.End()
		}
	}
	r.mu.Lock()
	if stalled == r.leader.stalled {
		r.mu.Unlock()
		return
	}
	r.leader.stalled = stalled
	r.signalChange()
	r.cancelOperationsAndUnlock(context.Canceled, func(o *operation) *async.Task {
		switch {
		case !stalled:
			return nil
		case o.caller == Remote:
			return o.task
		}
		return o.attempt
	})
}

// FallsBehind reports whether this server's disk is stalled while another server leads. Its state is then frozen,
// and that of the cluster is not.
func (r *Replica) FallsBehind() bool {
	return r.cfg.Store.Condition().Stalled && time.Since(r.detector.LastHeard()) < leaderlessTimeout
}
