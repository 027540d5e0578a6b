package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

const (
	followLimit   = 500 * time.Millisecond // for the one who is to lead
	transferLimit = 2 * time.Second        // longer than raft's own
	transferLook  = 2 * time.Millisecond
	stuckTransfer = 3 * time.Second // after which a failed transfer must be over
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

// yield hands over to the first of the voters that follows: while raft waits for one that
// does not, it refuses every entry. Two transfers at a time would look like one that never
// ends.
func (r *Replica) yield(ctx context.Context, term uint64, voters []string) error {
	if r.probing.Load() || !r.yielding.CompareAndSwap(false, true) {
		return granter.ErrNotLeader
	}
	defer r.yielding.Store(false)
	to := r.firstToFollow(ctx, voters)
	if to == "" {
		return granter.ErrNotLeader
	}
	r.raft.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to))
	if r.stepsDown(ctx, term) {
		return nil
	}
	if ctx.Err() == nil {
		r.log.Warn("leadership transfer timed out", "to", r.cfg.Server(to).Node, "waited", transferLimit)
		r.startProbe()
	}
	return lease.ErrUnknownOutcome
}

// firstToFollow returns the server that is the first to store what this leader sends, or to
// say that it has it; "" when none does soon. One that answers other questions may have a
// snapshot to store first.
func (r *Replica) firstToFollow(ctx context.Context, servers []string) string {
	ctx, cancel := context.WithTimeout(ctx, followLimit+r.cfg.Lag.Extra())
	defer cancel()
	look := time.NewTicker(transferLook)
	defer look.Stop()
	for began := time.Now(); ; {
		for _, id := range servers {
			if at, ok := r.follows.Load(id); ok && at.(time.Time).After(began) {
				return id
			}
		}
		r.transport.wakeAll(0)
		select {
		case <-look.C:
		case <-ctx.Done():
			return ""
		}
	}
}

func invalid(field, value, allowed string) error {
	var f lease.Faults
	f.Add(field, value, allowed)
	return f.Err()
}

// stepsDown waits for a transfer, and reports whether this server has given up the
// leadership of term. It does not ask the future that raft returns: one that raft
// has not looked at when it stops is never answered.
func (r *Replica) stepsDown(ctx context.Context, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, transferLimit+2*r.cfg.Lag.Extra())
	defer cancel()
	look := time.NewTicker(transferLook)
	defer look.Stop()
	for r.raft.State() == raft.Leader && r.raft.CurrentTerm() == term {
		select {
		case <-look.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// handOver gives leadership to the first of these voters that answers, if this server
// leads.
func (r *Replica) handOver(voters []string) {
	if err := r.yield(context.Background(), r.raft.CurrentTerm(), voters); r.raft.State() == raft.Leader {
		r.log.Warn("cannot transfer leadership", "err", err)
	}
}

// startProbe looks whether a transfer that failed has left raft refusing every
// entry for ever (upstream issue 696). Only a restart cures that.
func (r *Replica) startProbe() {
	if r.probing.CompareAndSwap(false, true) {
		r.wg.Go(func() {
			defer r.probing.Store(false)
			r.probe()
		})
	}
}

func (r *Replica) probe() {
	empty := state.EncodeEntry(state.Entry{})
	var err error
	for start := time.Now(); time.Since(start) < stuckTransfer+2*r.cfg.Lag.Extra(); {
		if err = r.raft.Apply(empty, time.Second).Error(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return
		}
		pause := time.NewTimer(lastPause)
		select {
		case <-pause.C:
		case <-r.ctx.Done():
			pause.Stop()
			return
		}
	}
	r.cfg.Failed(fmt.Errorf("raft is still stuck in a failed leadership transfer after %v: %w: restart this node", stuckTransfer, err))
}
