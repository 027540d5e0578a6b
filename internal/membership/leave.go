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

// Leave gives this server's vote up, while the process is being stopped: to another server if
// there is one. If there is none, the vote stays for a restart, unless the process will not
// come back with its disk: then those who stay need it no more. Leave returns when that is
// done, when the vote has to stay, or with ctx. Everything else goes on meanwhile.
func (m *Membership) Leave(ctx context.Context, r *replica.Replica) {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return
	}
	leaving, err := registry.Leaving(ctx, m.self())
	m.try("ask whether this node will come back", err)
	// A stand-by always says that it stops, or it could get a vote while it waits for its jobs.
	if _, voter := r.Members().Has(m.Self()); voter && !leaving && !m.replaceable(ctx, r) {
		return
	}
	m.mu.Lock()
	m.leaving = true
	m.mu.Unlock()
	look := time.NewTicker(lookPause)
	defer look.Stop()
	voters, changed := r.Members().VoterIDs(), time.Now()
	for leaving || time.Since(changed) < passTime {
		change := r.Change()
		if _, voter := r.Members().Has(m.Self()); !voter || len(r.Members().All()) == 1 {
			return
		}
		m.greet(ctx, m.addresses()) // the leader looks at who has come
		select {
		case <-look.C:
		case <-change:
		case <-ctx.Done():
			return
		}
		if now := r.Members().VoterIDs(); !slices.Equal(now, voters) {
			voters, changed = now, time.Now()
		}
	}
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
