package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
)

// No lease is granted while a transfer waits for its target, so these limits add up to less than the
// bound of a failover (G9).
const (
	followLimit   = 500 * time.Millisecond  // for the target to respond, and again for it to catch up
	transferLimit = 1500 * time.Millisecond // for its election
	transferPoll  = 2 * time.Millisecond
)

// Transfer hands leadership to the voter to, or with "" to any other one, and
// returns who leads then. It names the term that is to end, so that a request
// which is repeated or comes late moves nothing a second time.
func (r *Replica) Transfer(ctx context.Context, to string) (leads string, err error) {
	from, term := "", uint64(0)
	gaveUp := r.AtLeader(ctx, func(ctx context.Context, id string) (bool, error) {
		switch {
		case id == to, to == "" && from != "" && id != from:
			leads, err = id, nil
			return true, nil
		case from == "" || id != from || r.raft.CurrentTerm() > term:
			from, term = id, r.raft.CurrentTerm()
		}
		if id == r.cfg.Self {
			err = r.Yield(ctx, term, to)
		} else {
			err = r.cfg.Peers.Yield(ctx, id, term, to)
		}
		return errors.Is(err, lease.ErrInvalid), err
	})
	if gaveUp != nil {
		return "", fmt.Errorf("%w; the transfer target may be down or lagging", gaveUp)
	}
	return leads, err
}

// Yield hands over the leadership of term, to the voter to or with "" to the first
// one that follows. It returns nil once this server leads no more in that term. Errors are
// those of Peers.
func (r *Replica) Yield(ctx context.Context, term uint64, to string) error {
	if r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return nil
	}
	voters := r.Members().others(r.cfg.Self)
	switch {
	case to == "" && len(voters) == 0:
		return invalid("to", to, "another voter, but the cluster has only one")
	case to != "" && !slices.Contains(voters, to):
		return invalid("to", to, "a voter")
	case to != "":
		voters = []string{to}
	}
	return r.yield(ctx, term, voters)
}

// yield hands leadership to the first of the voters that is replicating. Once the target is chosen, the
// transfer continues even if ctx ends. A second one at the same time would split the vote.
func (r *Replica) yield(ctx context.Context, term uint64, voters []string) error {
	if !r.yielding.CompareAndSwap(false, true) {
		return granter.ErrNotLeader
	}
	to := r.firstToFollow(ctx, term, voters)
	if to == "" {
		r.yielding.Store(false)
		return granter.ErrNotLeader
	}
	steppedDown := make(chan bool, 1)
	r.transport.work.Go(func() {
		done := r.transferTo(to, term)
		r.yielding.Store(false)
		steppedDown <- done
	})
	select {
	case done := <-steppedDown:
		if done {
			return nil
		}
	case <-ctx.Done():
	}
	return lease.ErrUnknownOutcome
}

// transferTo makes the voter to start an election, and reports whether term has ended here.
//
// raft's own transfer ends at its election timeout, which never comes, so these are the steps of
// section 3.10 of Ongaro's dissertation: stop proposing, let the target catch up, and send TimeoutNow.
func (r *Replica) transferTo(to string, term uint64) bool {
	reopen := r.proposals.close()
	defer reopen()
	ended := func() bool { return !r.leadsIn(term) }
	caughtUp := poll(r.ctx, followLimit+r.cfg.Lag.Extra(), func() bool {
		matched, _ := r.transport.progress(to, term)
		return ended() || r.proposals.idle() && matched >= r.raft.LastIndex()
	})
	// Proposals that are still in flight point to the leader's own disk. The target has received them
	// regardless (see sendEarly), and otherwise it merely loses the election.
	if ended() || !caughtUp && r.proposals.idle() {
		return ended()
	}
	failed := r.transport.sendTimeoutNow(to)
	if poll(r.ctx, transferLimit+2*r.cfg.Lag.Extra(), func() bool { return ended() || failed.Load() }) {
		return ended()
	}
	if r.ctx.Err() == nil {
		r.log.Warn("leadership transfer timed out", "to", r.cfg.Server(to).Node, "waited", transferLimit)
	}
	return false
}

// firstToFollow returns the server that is the first to accept an append at the end of the log, or ""
// if none does soon. A server that responds to other requests may have to store a snapshot first.
func (r *Replica) firstToFollow(ctx context.Context, term uint64, servers []string) (first string) {
	began := time.Now()
	poll(ctx, followLimit+r.cfg.Lag.Extra(), func() bool {
		for _, id := range servers {
			if _, at := r.transport.progress(id, term); at.After(began) {
				first = id
				return true
			}
		}
		r.transport.wakeAll(0)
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

var errTransferring = errors.New("leadership transfer in progress")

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

func invalid(field, value, allowed string) error {
	var f lease.Faults
	f.Add(field, value, allowed)
	return f.Err()
}

// handOver gives leadership to the first of these voters that answers, if this server
// leads.
func (r *Replica) handOver(voters []string) {
	if err := r.yield(context.Background(), r.raft.CurrentTerm(), voters); r.raft.State() == raft.Leader {
		r.log.Warn("cannot transfer leadership", "err", err)
	}
}
