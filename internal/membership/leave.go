package membership

import (
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/replica"
)

// passTime is for how long a server that will come back tries to pass its vote on.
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
	if !leaving {
		if !m.replaceable(r) {
			return
		}
		brief, cancel := context.WithTimeout(ctx, passTime) // nobody has to wait for that
		defer cancel()
		ctx = brief
	}
	m.mu.Lock()
	m.leaving = true
	m.mu.Unlock()
	look := time.NewTicker(lookPause)
	defer look.Stop()
	for {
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
	}
}

// replaceable reports whether a leader is there, and a server that can have this one's vote.
func (m *Membership) replaceable(r *replica.Replica) bool {
	return r.Leader() != "" && slices.ContainsFunc(m.Members(), func(s Member) bool { return !s.Voter && s.Disk != m.Self() && m.Silent(s.Disk) == 0 })
}
