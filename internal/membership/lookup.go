package membership

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// lookUpReplicas queries the registry, if there is one, for the addresses of the replicas and the location of this
// node. It waits no longer for the registry than for a peer, and a late result counts in a later round.
func (m *Membership) lookUpReplicas(ctx context.Context) {
	if m.cfg.Cluster.Registry() == nil {
		return
	}
	if m.pendingLookup == nil {
		if !m.mayAsk(&m.lookupThrottle) {
			return
		}
		answer := make(chan lookupResult, 1)
		m.pendingLookup = answer
		go func() { answer <- m.queryRegistry(ctx) }() // ends with ctx
	}
	wait := probeTimeout
	if r := m.currentReplica(); r != nil && r.Leader() != "" { // the cluster is found, and votes may have to move
		wait = stragglerWait
	}
	enough := time.NewTimer(wait)
	defer enough.Stop()
	select {
	case p := <-m.pendingLookup:
		m.pendingLookup = nil
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.lookupErr = p.err; p.err == nil || len(p.addresses) > 0 {
			m.listed = p.addresses
		}
	case <-enough.C:
	}
}

// lookupResult is the result of cluster.Registry.Find.
type lookupResult struct {
	addresses []string
	err       error
}

func (m *Membership) queryRegistry(ctx context.Context) lookupResult {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := m.fetchPlace(ctx); err != nil {
		m.logRetryable("get the volume identity from the registry", err)
	}
	m.fetchLocation(ctx)
	found, err := m.cfg.Cluster.Registry().Find(ctx, m.describeForRegistry())
	m.logRetryable("look up the other replicas", err)
	return lookupResult{found, err}
}

// mayAsk reports whether the registry may be asked again, and notes that it is. While there
// is no leader, every node has questions all the time.
func (m *Membership) mayAsk(last *time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !last.IsZero() && time.Since(*last) < registryInterval {
		return false
	}
	*last = time.Now()
	return true
}

// describeForRegistry returns the description of this node that is passed to the registry.
func (m *Membership) describeForRegistry() cluster.Replica {
	me, r := m.describe(), m.currentReplica()
	self := cluster.Replica{Node: me.Node, Server: me.Disk, Dir: m.cfg.Dir, Address: me.Address}
	if self.Address == "" {
		self.Address = m.withPort(defaultRouteHost())
	}
	if r != nil {
		member, _ := r.Members().Has(me.Disk)
		leader := r.Leader()
		m.mu.Lock()
		defer m.mu.Unlock()
		self.Following = member && m.addressVerified && leader != "" && leader != me.Disk && m.leaderUnreachable.err == nil
	}
	return self
}

// fetchLocation requests this node's failure domains from the registry, unless they are known.
func (m *Membership) fetchLocation(ctx context.Context) {
	locator, ok := m.cfg.Cluster.Registry().(cluster.Locator)
	m.mu.Lock()
	known := m.location != nil
	m.mu.Unlock()
	if !ok || known {
		return
	}
	location, err := locator.Locate(ctx, m.describeForRegistry())
	if m.logRetryable("get the machine and zone from the registry", err); err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.location = &location
	}
}

// fetchPlace returns the place of this node's volume, which it requests from the registry once. It returns "" if there
// is no registry.
func (m *Membership) fetchPlace(ctx context.Context) (string, error) {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return "", nil
	}
	m.mu.Lock()
	known := m.place
	m.mu.Unlock()
	if known != "" {
		return known, nil
	}
	place, err := registry.Place(ctx, m.describeForRegistry())
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.place = place
	}
	return place, err
}
