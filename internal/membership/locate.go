package membership

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// locate asks the registry, if there is one, where others may be and where this node is. What a
// slow one answers counts in a later round: it is waited for no longer than the others are.
func (m *Membership) locate(ctx context.Context) {
	if m.cfg.Cluster.Registry() == nil {
		return
	}
	if m.locating == nil {
		if !m.mayAsk(&m.located) {
			return
		}
		answer := make(chan whereabouts, 1)
		m.locating = answer
		go func() { answer <- m.find(ctx) }() // ends with ctx
	}
	wait := greetTimeout
	if r := m.part(); r != nil && r.Leader() != "" { // the cluster is found, and votes may have to move
		wait = briefWait
	}
	enough := time.NewTimer(wait)
	defer enough.Stop()
	select {
	case p := <-m.locating:
		m.locating = nil
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.unfound = p.err; p.err == nil || len(p.found) > 0 {
			m.found = p.found
		}
	case <-enough.C:
	}
}

// whereabouts are where others may be, as far as the registry has told.
type whereabouts struct {
	found []string
	err   error
}

func (m *Membership) find(ctx context.Context) whereabouts {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := m.place(ctx); err != nil {
		m.try("get the volume identity from the registry", err)
	}
	m.findLocation(ctx)
	found, err := m.cfg.Cluster.Registry().Find(ctx, m.self())
	m.try("look up the other replicas", err)
	return whereabouts{found, err}
}

// mayAsk reports whether the registry may be asked again, and notes that it is. While there
// is no leader, every node has questions all the time.
func (m *Membership) mayAsk(last *time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !last.IsZero() && time.Since(*last) < askPause {
		return false
	}
	*last = time.Now()
	return true
}

// self is what a registry is told of this node.
func (m *Membership) self() cluster.Replica {
	me, r := m.me(), m.part()
	self := cluster.Replica{Node: me.Node, Server: me.Disk, Dir: m.cfg.Dir, Address: me.Address}
	if self.Address == "" {
		self.Address = m.withPort(ownHost())
	}
	if r != nil {
		member, _ := r.Members().Has(me.Disk)
		leader := r.Leader()
		m.mu.Lock()
		defer m.mu.Unlock()
		self.Following = member && m.verified && leader != "" && leader != me.Disk && m.unlinked.why == nil
	}
	return self
}

// findLocation asks the registry for this node's failure domains, unless they are known.
func (m *Membership) findLocation(ctx context.Context) {
	locator, ok := m.cfg.Cluster.Registry().(cluster.Locator)
	m.mu.Lock()
	known := m.location != nil
	m.mu.Unlock()
	if !ok || known {
		return
	}
	location, err := locator.Locate(ctx, m.self())
	if m.try("get the machine and zone from the registry", err); err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.location = &location
	}
}

// place returns where this process runs; "" without a record.
func (m *Membership) place(ctx context.Context) (string, error) {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return "", nil
	}
	m.mu.Lock()
	known := m.at
	m.mu.Unlock()
	if known != "" {
		return known, nil
	}
	place, err := registry.Place(ctx, m.self())
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.at = place
	}
	return place, err
}
