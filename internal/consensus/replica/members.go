package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// configChangeTimeout limits how long a configuration change waits to enter raft's queue.
const configChangeTimeout = 5 * time.Second

// Members are the servers of one configuration.
type Members struct {
	Index   uint64 // log index of the configuration, or 0 if it is unknown
	servers []raft.Server
}

// StoredMembers returns the latest configuration in a store on which raft is not running. If the store has none, it
// returns the founders.
func StoredMembers(disk *raftstore.Store, founders []string) Members {
	first, _ := disk.Logs.FirstIndex() // both read memory, and never fail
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
		m.servers = append(m.servers, raftServer(id))
	}
	return m
}

// All returns the IDs of all members.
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

// Voters returns the number of voters.
func (m Members) Voters() int {
	n := 0
	for _, s := range m.servers {
		if s.Suffrage == raft.Voter {
			n++
		}
	}
	return n
}

// VoterIDs returns the IDs of the voters, sorted.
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

// otherVoters returns the IDs of all voters except self.
func (m Members) otherVoters(self string) []string {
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

// cachedServers returns a function that gives the leader of term the latest configuration (rule 14). The function is
// not safe for concurrent use. It caches the configuration, because reading it from raft allocates, and reads again
// only if the configuration may have changed.
//
// While a server leads, only Replica.changeConfiguration alters its configuration, and raft adopts the change before it
// reports the outcome, or else after it has stepped down. A server that still leads in term has led without
// interruption. The copy is therefore current if no change was in flight when it was read, and none has begun since.
func (r *Replica) cachedServers(term uint64) func() []raft.Server {
	var servers []raft.Server
	var seen uint64
	return func() []raft.Server {
		if n := r.configChangeSequence.Load(); servers == nil || n != seen || n%2 == 1 || !r.shim.LeadsIn(term) {
			servers, seen = r.Members().servers, n
		}
		return servers
	}
}

// Committed returns the last configuration that is known to be committed.
func (r *Replica) Committed() (Members, error) {
	r.mu.Lock()
	m := r.committedMembers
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

// Settled returns the committed configuration. It also reports whether that configuration is the latest one and no
// change is in flight, not even a change whose caller has stopped waiting. Without this check, a leader could base a
// decision on a configuration that is about to change.
func (r *Replica) Settled() (Members, bool) {
	committed, err := r.Committed()
	return committed, err == nil && r.configChangeSequence.Load()%2 == 0 && slices.Equal(committed.servers, r.Members().servers)
}

// configObserver wraps the state machine to record the committed configuration and its index, which raft reports only
// to the state machine.
type configObserver struct {
	Machine
	r *Replica
}

// StoreConfiguration implements raft.ConfigurationStore.
func (o configObserver) StoreConfiguration(index uint64, c raft.Configuration) {
	o.r.mu.Lock()
	defer o.r.mu.Unlock()
	o.r.committedMembers = Members{index, c.Servers}
	o.r.signalChange()
}

// The following methods change the configuration. Only the leader executes a change, and only if basis is still the
// latest configuration, so one of two concurrent changes fails and must be decided again. The errors are those of
// Peers. Every change may be retried after any outcome.

// Add adds the server id as a non-voter.
func (r *Replica) Add(ctx context.Context, id string, basis Members) error {
	return r.changeConfiguration(ctx, func() raft.IndexFuture {
		return r.shim.AddNonvoter(id, basis.Index, configChangeTimeout)
	})
}

// Promote makes a member a voter.
func (r *Replica) Promote(ctx context.Context, id string, basis Members) error {
	return r.changeConfiguration(ctx, func() raft.IndexFuture {
		return r.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(id), basis.Index, configChangeTimeout)
	})
}

// Demote makes a voter a non-voter.
func (r *Replica) Demote(ctx context.Context, id string, basis Members) error {
	return r.changeConfiguration(ctx, func() raft.IndexFuture {
		return r.raft.DemoteVoter(raft.ServerID(id), basis.Index, configChangeTimeout)
	})
}

// Remove removes a member from the cluster.
func (r *Replica) Remove(ctx context.Context, id string, basis Members) error {
	return r.changeConfiguration(ctx, func() raft.IndexFuture {
		return r.raft.RemoveServer(raft.ServerID(id), basis.Index, configChangeTimeout)
	})
}

// changeConfiguration proposes a change, and waits for its outcome until ctx ends. Every configuration change must use
// this method, because cachedServers relies on it.
func (r *Replica) changeConfiguration(ctx context.Context, propose func() raft.IndexFuture) error {
	if !r.Serves() || !r.shim.BeginProposal() {
		return granter.ErrNotExecuted
	}
	if n := r.configChangeSequence.Load(); n%2 == 1 || !r.configChangeSequence.CompareAndSwap(n, n+1) {
		r.shim.EndProposal()
		return granter.ErrNotExecuted
	}
	done := make(chan error, 1)
	r.wg.Go(func() {
		err := propose().Error() // also returns when this server stops leading
		r.configChangeSequence.Add(1)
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
