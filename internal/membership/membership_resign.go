package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

const goneAdvice = `if other nodes wait for this directory, run the "` + goneCommand + `" command that they log, or call ` + goneMethod

// Resign tells the registry that the data directory of an ephemeral node is lost, so that no operator has to. Raft must
// have stopped, and Retire must have returned, because the next cluster may form at once. saved is the result of Retire.
//
// A voter that has not saved may have the only copy of the data, so it resigns only once the registry works. If the
// registry stays unavailable, the voter stops as if it had crashed, and continues if its directory returns. So does a member
// that has returned and still waits for its cluster, because it has had no chance to pass its data on.
func (m *Membership) Resign(saved bool) {
	id, self := m.ids.identity(), m.local.describeForRegistry()
	resigner, ok := m.cfg.Cluster.Registry().(cluster.Resigner)
	if !ok || !m.cfg.Ephemeral || id.Restored { // a restored state that has not started keeps waiting
		return
	}
	voter := hasMember(m.roster.voters(), id.ServerID)
	started := m.local.currentReplica() != nil
	waiting := !started || (voter && len(m.roster.voters()) > 1 && !m.local.hasSeenLeader())
	if waiting && (voter || id.Member) && !id.ResetOnStart && m.local.isLeavingForGood() {
		m.cfg.Logger.Warn("keeping this data directory, because the node has not rejoined its cluster, which may need the data; " +
			"start the node with it again, or, " + goneAdvice)
		return
	}
	var deadline time.Time // only a voter that has run Raft waits for the registry
	if voter && started {
		deadline = m.local.graceDeadline()
	}
	keep := voter && !saved && !id.ResetOnStart
	disable := sync.OnceValue(func() error { return m.disableDirectory(saved) })
	err := retryUntil(deadline, func(ctx context.Context) (err error) {
		if keep {
			saved, err = m.recordKeeper.prepareToResign(ctx, self)
			if err != nil {
				return err
			}
			keep = false
		}
		if err := disable(); err != nil {
			return permanentError{err}
		}
		return resigner.Resign(ctx, self)
	})
	switch {
	case keep:
		m.cfg.Logger.Warn("keeping this data directory, because it has a vote and the registry is unavailable; "+
			"start the node with it again, or, "+goneAdvice, "err", err)
	case err != nil:
		m.cfg.Logger.Warn("cannot record that this data directory is lost; "+goneAdvice, "err", err)
	}
}

// disableDirectory ensures that the data directory, which is about to be declared lost, cannot run beside a replacement
// of its cluster (G1). Usually it marks the directory for reset.
//
// The only voter keeps data that it has not saved, and marks the directory as retired instead. If that returns, it must
// rewrite the record before it starts Raft, which fails once a replacement has formed. If a custom registry cannot
// withdraw the declaration, the node empties the directory at its next start.
//
// One of several voters cannot do
// the same: its return would withdraw the declaration without restoring a majority, and the cluster, which could have been
// replaced, would wait for an operator. Nor does a node that has failed, because its data may be the cause.
func (m *Membership) disableDirectory(saved bool) error {
	id, voters := m.ids.identity(), m.roster.voters()
	if id.ResetOnStart {
		return nil
	}
	voter := hasMember(voters, id.ServerID)
	if voter && len(voters) == 1 && !saved && m.local.isLeavingForGood() {
		m.cfg.Logger.Error("keeping this data directory, because it may have the only copy of the lease data; "+
			"to keep the data, start the node with it before any other replica", "dir", m.cfg.Dir)
		return m.ids.update(func(id *raftstore.Identity) bool {
			id.RetiredTTL = max(id.RetiredTTL, minRecordedTTL)
			return true
		})
	}
	leaderless := m.local.currentReplica() == nil || m.local.timeWithoutLeader() >= voteHandoverTimeout
	mark := m.ids.markForReset
	if !saved && (voter || (id.Member && leaderless)) {
		m.cfg.Logger.Error("discarding this data directory, which may have the last copy of the lease data, "+
			"so that the next cluster can form without an operator; if that cluster lacks the data, "+
			"use this directory's files to follow "+raftstore.RestoreProcedure, "dir", m.cfg.Dir)
		mark = m.ids.markForBackupAndReset
	}
	if err := mark(errors.New("its data directory is ephemeral")); !errors.Is(err, ErrRemoved) {
		return err
	}
	return nil
}
