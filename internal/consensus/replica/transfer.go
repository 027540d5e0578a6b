package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/consensus/raftshim"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// Transfer moves leadership to the voter whose ID is to, or to any other voter if to is empty, and returns the new
// leader. Each request to the leader names the term that should end, so a repeated or late request does not move
// leadership again.
func (r *Replica) Transfer(ctx context.Context, to string) (newLeader string, err error) {
	from, term := "", uint64(0)
	ctxErr := r.AtLeader(ctx, func(ctx context.Context, id string) (bool, error) {
		switch {
		case id == to, to == "" && from != "" && id != from:
			newLeader, err = id, nil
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
	if ctxErr != nil {
		return "", fmt.Errorf("%w; the transfer target may be down or lagging", ctxErr)
	}
	return newLeader, err
}

// Yield transfers this server's leadership of term to the voter whose ID is to. If to is empty, the target is the first
// voter that is replicating. Yield returns nil once this server no longer leads in that term. It classifies errors as
// the methods of Peers do.
func (r *Replica) Yield(ctx context.Context, term uint64, to string) error {
	if r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return nil
	}
	voters := r.Members().otherVoters(r.cfg.Self)
	switch {
	case to == "" && len(voters) == 0:
		return invalidArgument("to", to, "another voter, but the cluster has only one")
	case to != "" && !slices.Contains(voters, to):
		return invalidArgument("to", to, "a voter")
	case to != "":
		voters = []string{to}
	}
	return r.transferToAny(ctx, term, voters)
}

// transferToAny transfers leadership to the first of voters that is replicating. It classifies errors as the methods of
// Peers do.
func (r *Replica) transferToAny(ctx context.Context, term uint64, voters []string) error {
	switch err := r.shim.TransferLeadership(ctx, term, voters); {
	case err == nil:
		return nil
	case errors.Is(err, raftshim.ErrTransferNotStarted):
		return granter.ErrNotExecuted
	default:
		return lease.ErrUnknownOutcome
	}
}

func invalidArgument(field, value, allowed string) error {
	var f lease.Faults
	f.Add(field, value, allowed)
	return f.Err()
}

// transferOrWarn is transferToAny for the current term. It logs a warning if this server is still the leader
// afterwards.
func (r *Replica) transferOrWarn(voters []string) {
	if err := r.transferToAny(context.Background(), r.raft.CurrentTerm(), voters); r.raft.State() == raft.Leader {
		r.log.Warn("cannot transfer leadership", "err", err)
	}
}
