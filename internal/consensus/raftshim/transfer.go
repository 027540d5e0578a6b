package raftshim

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// No lease is granted while a transfer waits for its target, so these timeouts add up to less than the bound on a
// failover (G9).
const (
	catchUpTimeout        = 500 * time.Millisecond  // how long the target may take to respond, and then again to catch up
	targetElectionTimeout = 1500 * time.Millisecond // how long the target may take to win its election
	transferPollInterval  = 2 * time.Millisecond
)

// Errors of [Server.TransferLeadership].
var (
	// ErrTransferNotStarted means that no voter was asked to start an election: another transfer is in progress, or
	// none of the voters is replicating.
	ErrTransferNotStarted = errors.New("leadership transfer not started")
	// ErrTransferUnconfirmed means that a target was chosen, but this server has not stepped down yet. It still may.
	ErrTransferUnconfirmed = errors.New("leadership transfer not confirmed")
)

// transferLeadership implements Server.TransferLeadership. It allows one transfer at a time, because a second one would
// split the vote.
func (t *raftTransport) transferLeadership(ctx context.Context, term uint64, voters []string) error {
	if !t.transferring.CompareAndSwap(false, true) {
		return ErrTransferNotStarted
	}
	to := t.firstReplicatingServer(ctx, term, voters)
	if to == "" {
		t.transferring.Store(false)
		return ErrTransferNotStarted
	}
	steppedDown := make(chan bool, 1)
	t.goroutines.Go(func() {
		done := t.transferTo(to, term)
		t.transferring.Store(false)
		steppedDown <- done
	})
	select {
	case done := <-steppedDown:
		if done {
			return nil
		}
	case <-ctx.Done():
	}
	return ErrTransferUnconfirmed
}

// transferTo asks the target voter to start an election, and reports whether term has ended on this server.
//
// raft's own transfer relies on the election timeout to give up, and that timeout is disabled. This function therefore
// implements section 3.10 of Ongaro's dissertation itself: stop proposing, let the target catch up, and send
// TimeoutNow.
func (t *raftTransport) transferTo(to string, term uint64) bool {
	reopen := t.proposals.close()
	defer reopen()
	ended := func() bool { return !t.leadsIn(term) }
	caughtUp := pollUntil(t.cfg.Running, catchUpTimeout+t.cfg.Lag.Extra(), func() bool {
		matched, _ := t.replicationProgress(to, term)
		return ended() || (t.proposals.idle() && matched >= t.raft.LastIndex())
	})
	// Continue if proposals are still in flight, because the cause is probably the leader's own slow disk. The target
	// has then already received those entries (see sendEarly). If the target lacks them, it merely loses the election.
	if ended() || (!caughtUp && t.proposals.idle()) {
		return ended()
	}
	failed := t.sendTimeoutNow(to)
	if pollUntil(t.cfg.Running, targetElectionTimeout+2*t.cfg.Lag.Extra(), func() bool { return ended() || failed.Load() }) {
		return ended()
	}
	if t.cfg.Running.Err() == nil {
		t.cfg.Logger.Warn("leadership transfer timed out", "to", t.cfg.Host.NodeName(to), "waited", targetElectionTimeout)
	}
	return false
}

// firstReplicatingServer returns the first of servers that accepts an append at the end of the log, or "" if none does
// in time. A ping is not enough, because a server that responds to a ping may still have to install a snapshot.
func (t *raftTransport) firstReplicatingServer(ctx context.Context, term uint64, servers []string) (first string) {
	began := time.Now()
	pollUntil(ctx, catchUpTimeout+t.cfg.Lag.Extra(), func() bool {
		for _, id := range servers {
			if _, at := t.replicationProgress(id, term); at.After(began) {
				first = id
				return true
			}
		}
		t.releaseIdleAppends(0)
		return false
	})
	return first
}

// pollUntil reports whether done became true within limit, and before ctx ended.
func pollUntil(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ticker := time.NewTicker(transferPollInterval)
	defer ticker.Stop()
	for !done() {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// proposalGate keeps new entries out of the log during a transfer, so that the target can catch up.
type proposalGate struct {
	closed   atomic.Bool
	inFlight atomic.Int32
}

// enter reports whether an entry may be proposed. If so, call leave when its outcome is known.
func (g *proposalGate) enter() bool {
	g.inFlight.Add(1)
	if g.closed.Load() {
		g.leave()
		return false
	}
	return true
}

func (g *proposalGate) leave()     { g.inFlight.Add(-1) }
func (g *proposalGate) idle() bool { return g.inFlight.Load() == 0 }

func (g *proposalGate) close() (reopen func()) {
	g.closed.Store(true)
	return func() { g.closed.Store(false) }
}
