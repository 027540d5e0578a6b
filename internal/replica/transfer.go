package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftshim"
	"github.com/raftlease/raftlease/lease"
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

// yield hands leadership to the first of the voters that is replicating. Errors are those of Peers.
func (r *Replica) yield(ctx context.Context, term uint64, voters []string) error {
	switch err := r.shim.TransferLeadership(ctx, term, voters); {
	case err == nil:
		return nil
	case errors.Is(err, raftshim.ErrTransferNotStarted):
		return granter.ErrNotLeader
	default:
		return lease.ErrUnknownOutcome
	}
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
