package membership

import (
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/replica"
)

// passTime is for how long a server that will come back tries to pass its vote on, while the voters
// stay the same. Several that stop at once have their turns one after the other.
const passTime = 5 * time.Second

// maxChanges is how many changes of the members prolong the wait of a leaving voter.
const maxChanges = 32

// Leave gives up this server's vote while the process is being stopped, to another server if there is
// one. If there is none, the vote stays for a restart, unless the process will not come back with its
// disk: then the remaining servers must stop counting on it.
//
// Leave returns when that is done, when the vote has to stay, when ctx ends, or when the members have
// not changed for some time (patience, doubled for a disk that is lost). It waits while they change because the leader moves one vote at a time,
// and a voter that stops before its turn may take the majority with it.
func (m *Membership) Leave(ctx context.Context, r *replica.Replica, patience time.Duration) {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(patience, cancel)
	defer stalled.Stop()
	// A standby says at once that it stops, or it could get a vote while it waits for its jobs.
	_, voter := r.Members().Has(m.Self())
	m.setLeaving(!voter, false)
	final, err := registry.Leaving(ctx, m.self())
	m.try("ask the registry whether this node will return", err)
	if voter && !final && !m.replaceable(ctx, r) {
		return
	}
	m.setLeaving(true, final)
	if final { // a slow registry must not cost the vote, and twice the default fits a pod's grace period
		patience *= 2
	} else {
		patience = min(patience, passTime)
	}
	stalled.Reset(patience)
	look := time.NewTicker(lookPause)
	defer look.Stop()
	// The changes are counted because a crash loop elsewhere could keep them coming.
	for seen, changes := r.Members(), 0; ; {
		change := r.Change()
		if _, voter := r.Members().Has(m.Self()); !voter || len(r.Members().All()) == 1 {
			return
		}
		if leader, known := m.Address(r.Leader()); known && r.Leader() != m.Self() {
			m.greet(ctx, []string{leader}) // tells it to look
		}
		select {
		case <-look.C:
		case <-change:
		case <-ctx.Done():
			return
		}
		now := r.Members()
		if changes < maxChanges && (!slices.Equal(now.VoterIDs(), seen.VoterIDs()) || final && !slices.Equal(now.All(), seen.All())) {
			seen, changes = now, changes+1
			stalled.Reset(patience)
		}
	}
}

func (m *Membership) setLeaving(leaving, final bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaving, m.final = leaving, final
	m.hurry()
}

// replaceable reports whether a server is there that can have this one's vote, and a leader is or was a moment ago.
// It asks the stand-bys: they may have come or gone since the last round of greetings.
func (m *Membership) replaceable(ctx context.Context, r *replica.Replica) bool {
	if r.Leader() == "" && m.withoutLeader() >= passTime {
		return false
	}
	var disks, addresses []string
	for _, s := range m.Members() {
		if !s.Voter && s.Disk != m.Self() {
			disks, addresses = append(disks, s.Disk), append(addresses, s.Address)
		}
	}
	if slices.Contains(addresses, "") { // one has just joined
		addresses = m.addresses()
	}
	for _, g := range m.greet(ctx, addresses) {
		if slices.Contains(disks, g.From.Disk) && !g.From.Leaving {
			return true
		}
	}
	return false
}
