package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/lease"
)

// changeTimeout bounds the time until a change of the members is in raft's queue.
const changeTimeout = 5 * time.Second

// Members are the servers of one configuration.
type Members struct {
	Index   uint64 // of its log entry; 0 when that is not known
	servers []raft.Server
}

// Stored returns the latest configuration on a disk on which raft does not run, and
// the founders where there is none yet.
func Stored(disk *raftstore.Store, founders []string) Members {
	first, _ := disk.Logs.FirstIndex()
	last, _ := disk.Logs.LastIndex()
	for i := last; i > 0 && i >= first; i-- {
		var e raft.Log
		if err := disk.Logs.GetLog(i, &e); err == nil && e.Type == raft.LogConfiguration {
			return Members{i, raft.DecodeConfiguration(e.Data).Servers}
		}
	}
	if snapshots, err := disk.Snapshots.List(); err == nil && len(snapshots) > 0 {
		return Members{snapshots[0].ConfigurationIndex, snapshots[0].Configuration.Servers}
	}
	var m Members
	for _, id := range founders {
		m.servers = append(m.servers, server(id))
	}
	return m
}

// All returns the ids of all members.
func (m Members) All() []string {
	ids := make([]string, len(m.servers))
	for i, s := range m.servers {
		ids[i] = string(s.ID)
	}
	return ids
}

// Has reports whether id is a member, and whether it has a vote.
func (m Members) Has(id string) (member, voter bool) {
	i := slices.IndexFunc(m.servers, func(s raft.Server) bool { return string(s.ID) == id })
	return i >= 0, i >= 0 && m.servers[i].Suffrage == raft.Voter
}

// Voters returns how many have a vote.
func (m Members) Voters() int {
	n := 0
	for _, s := range m.servers {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

// VoterIDs returns the ids of those that have a vote, in order.
func (m Members) VoterIDs() []string {
	var ids []string
	for _, s := range m.servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	slices.Sort(ids)
	return ids
}

// others returns the ids of the voters but for this one.
func (m Members) others(self string) []string {
	return slices.DeleteFunc(m.VoterIDs(), func(id string) bool { return id == self })
}

// Members returns the latest configuration, which may not be committed.
func (r *Replica) Members() Members {
	f := r.raft.GetConfiguration()
	if f.Error() != nil {
		return Members{}
	}
	return Members{servers: f.Configuration().Servers}
}

// latestIn returns a function that gives the servers of Members to the leader of term, one call at a time.
// It asks raft, which allocates, only if they may have changed (rule 14).
//
// While a server leads, only Replica.change alters its configuration, and raft does so before it reports
// the outcome, or else after it has stepped down. A server that still leads in term has led all the time.
// So the copy is the latest if no change was under way before it was read, and none has begun since.
func (r *Replica) latestIn(term uint64) func() []raft.Server {
	var servers []raft.Server
	var seen uint64
	return func() []raft.Server {
		if n := r.changes.Load(); servers == nil || n != seen || n%2 == 1 || !r.shim.LeadsIn(term) {
			servers, seen = r.Members().servers, n
		}
		return servers
	}
}

// Committed returns the last configuration that is known to be committed.
func (r *Replica) Committed() (Members, error) {
	r.mu.Lock()
	m := r.committed
	r.mu.Unlock()
	snapshots, err := r.cfg.Store.Snapshots.List()
	if err != nil {
		return m, fmt.Errorf("read snapshots: %w", err)
	}
	if len(snapshots) > 0 && snapshots[0].ConfigurationIndex > m.Index {
		m = Members{snapshots[0].ConfigurationIndex, snapshots[0].Configuration.Servers}
	}
	return m, nil
}

// Settled returns the present configuration when it is committed and no change of it is
// under way, also none whose caller has gone: else a leader could decide on something
// that is about to be different.
func (r *Replica) Settled() (Members, bool) {
	committed, err := r.Committed()
	return committed, err == nil && r.changes.Load()%2 == 0 && slices.Equal(committed.servers, r.Members().servers)
}

// observed is the machine under raft. raft tells only its state machine which
// configuration is committed, and at which index.
type observed struct {
	Machine
	r *Replica
}

// StoreConfiguration implements raft.ConfigurationStore.
func (o observed) StoreConfiguration(index uint64, c raft.Configuration) {
	o.r.mu.Lock()
	defer o.r.mu.Unlock()
	o.r.committed = Members{index, c.Servers}
	o.r.broadcast()
}

// The changes of the members. Each is carried out by the leader only, and only if
// basis is still the latest configuration; so of two changes at once one has to be
// decided again. Errors are those of Peers. All may be repeated after any outcome.

// Add makes a server a member without a vote.
func (r *Replica) Add(ctx context.Context, id string, basis Members) error {
	return r.change(ctx, func() raft.IndexFuture {
		return r.shim.AddNonvoter(id, basis.Index, changeTimeout)
	})
}

// Promote gives a member its vote.
func (r *Replica) Promote(ctx context.Context, id string, basis Members) error {
	return r.change(ctx, func() raft.IndexFuture {
		return r.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(id), basis.Index, changeTimeout)
	})
}

// Demote takes a vote away; the server stays a member.
func (r *Replica) Demote(ctx context.Context, id string, basis Members) error {
	return r.change(ctx, func() raft.IndexFuture {
		return r.raft.DemoteVoter(raft.ServerID(id), basis.Index, changeTimeout)
	})
}

// Remove takes a member out of the cluster.
func (r *Replica) Remove(ctx context.Context, id string, basis Members) error {
	return r.change(ctx, func() raft.IndexFuture {
		return r.raft.RemoveServer(raft.ServerID(id), basis.Index, changeTimeout)
	})
}

// change waits for a change until ctx ends. Every change has to pass here, see latestIn.
func (r *Replica) change(ctx context.Context, propose func() raft.IndexFuture) error {
	if !r.Serves() || !r.shim.BeginProposal() {
		return granter.ErrNotLeader
	}
	if n := r.changes.Load(); n%2 == 1 || !r.changes.CompareAndSwap(n, n+1) {
		r.shim.EndProposal()
		return granter.ErrNotLeader
	}
	done := make(chan error, 1)
	r.wg.Go(func() {
		err := propose().Error() // comes also when this server leads no more
		r.changes.Add(1)
		r.shim.EndProposal()
		done <- err
	})
	select {
	case err := <-done:
		if err != nil {
			r.log.Debug("change membership", "err", err)
			return fmt.Errorf("%w: %w", lease.ErrUnknownOutcome, err)
		}
		return nil
	case <-ctx.Done():
		return lease.ErrUnknownOutcome
	}
}
