package raftshim

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// No lease is granted while a transfer waits for its target, so these limits add up to less than the
// bound of a failover (G9).
const (
	followLimit   = 500 * time.Millisecond  // for the target to respond, and again for it to catch up
	transferLimit = 1500 * time.Millisecond // for its election
	transferPoll  = 2 * time.Millisecond
)

// Errors of [Server.TransferLeadership].
var (
	// ErrTransferNotStarted means that no voter was asked to start an election: another transfer is in progress, or
	// none of the voters is replicating.
	ErrTransferNotStarted = errors.New("leadership transfer not started")
	// ErrTransferUnconfirmed means that a target was chosen, but this server has not stepped down yet. It still may.
	ErrTransferUnconfirmed = errors.New("leadership transfer not confirmed")
)

// yield hands leadership to the first of the voters that is replicating. Once the target is chosen, the
// transfer continues even if ctx ends. A second one at the same time would split the vote.
func (t *raftTransport) yield(ctx context.Context, term uint64, voters []string) error {
	if !t.yielding.CompareAndSwap(false, true) {
		return ErrTransferNotStarted
	}
	to := t.firstToFollow(ctx, term, voters)
	if to == "" {
		t.yielding.Store(false)
		return ErrTransferNotStarted
	}
	steppedDown := make(chan bool, 1)
	t.work.Go(func() {
		done := t.transferTo(to, term)
		t.yielding.Store(false)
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

// transferTo makes the voter to start an election, and reports whether term has ended here.
//
// raft's own transfer ends at its election timeout, which never comes, so these are the steps of
// section 3.10 of Ongaro's dissertation: stop proposing, let the target catch up, and send TimeoutNow.
func (t *raftTransport) transferTo(to string, term uint64) bool {
	reopen := t.proposals.close()
	defer reopen()
	ended := func() bool { return !t.leadsIn(term) }
	caughtUp := poll(t.cfg.Running, followLimit+t.cfg.Lag.Extra(), func() bool {
		matched, _ := t.progress(to, term)
		return ended() || t.proposals.idle() && matched >= t.raft.LastIndex()
	})
	// Proposals that are still in flight point to the leader's own disk. The target has received them
	// regardless (see sendEarly), and otherwise it merely loses the election.
	if ended() || !caughtUp && t.proposals.idle() {
		return ended()
	}
	failed := t.sendTimeoutNow(to)
	if poll(t.cfg.Running, transferLimit+2*t.cfg.Lag.Extra(), func() bool { return ended() || failed.Load() }) {
		return ended()
	}
	if t.cfg.Running.Err() == nil {
		t.cfg.Logger.Warn("leadership transfer timed out", "to", t.cfg.Host.NodeName(to), "waited", transferLimit)
	}
	return false
}

// firstToFollow returns the server that is the first to accept an append at the end of the log, or ""
// if none does soon. A server that responds to other requests may have to store a snapshot first.
func (t *raftTransport) firstToFollow(ctx context.Context, term uint64, servers []string) (first string) {
	began := time.Now()
	poll(ctx, followLimit+t.cfg.Lag.Extra(), func() bool {
		for _, id := range servers {
			if _, at := t.progress(id, term); at.After(began) {
				first = id
				return true
			}
		}
		t.wakeAll(0)
		return false
	})
	return first
}

// poll reports whether done became true within limit, and before ctx ended.
func poll(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ticker := time.NewTicker(transferPoll)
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
