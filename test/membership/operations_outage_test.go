package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// maxOutage is how long lease calls may fail while a majority of the voters is up and connected.
const maxOutage = 5 * time.Second

// watchAvailability fails the test if an unchanged majority of the voters is connected, but serves no call for
// maxOutage (G5). It returns when ctx ends.
func (sim *operationsSim) watchAvailability(ctx context.Context) {
	var majority []*raftlease.Node
	var since time.Time
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		sim.mu.Lock()
		if now := sim.connectedMajority(); now == nil || !slices.Equal(now, majority) {
			majority, since = now, time.Now()
		}
		outage := min(time.Since(since), time.Since(sim.lastServedAt))
		sim.worstOutage = max(sim.worstOutage, outage)
		if outage > maxOutage {
			sim.failLocked("nothing was served for %v, while a majority of the voters was up and connected", maxOutage)
			for _, n := range majority {
				sim.logfLocked("%+v", n.Status())
			}
			since = time.Now()
		}
		sim.mu.Unlock()
	}
}

// probeAvailability keeps acquiring or renewing a dedicated lease at n until the node closes. It records when a call
// last succeeded.
func (sim *operationsSim) probeAvailability(n *raftlease.Node) {
	var g lease.Grant
	for {
		select {
		case <-n.Done():
			return
		case <-time.After(500 * time.Millisecond):
		}
		sim.mu.Lock()
		due := time.Since(sim.lastServedAt) >= 500*time.Millisecond
		sim.mu.Unlock()
		if !due {
			continue
		}
		ctx, cancel := nodetest.WithTimeout(time.Minute)
		var err error
		if g.Token == 0 || g.Check() != nil {
			g, err = n.Acquire(ctx, "probe of "+n.Owner(), n.Owner(), 30*time.Second)
		} else {
			g, err = n.Renew(ctx, g, g.TTL)
		}
		cancel()
		if err != nil {
			g = lease.Grant{}
			continue
		}
		sim.mu.Lock()
		sim.lastServedAt = time.Now()
		sim.mu.Unlock()
	}
}

// connectedMajority returns the voters that are open and reach each other. It returns nil unless they are a majority
// according to the latest log of the latest cluster, and that cluster is not waiting for the leases of its predecessor
// or for its first token. The caller must hold sim.mu.
func (sim *operationsSim) connectedMajority() []*raftlease.Node {
	open := slices.DeleteFunc(slices.Clone(sim.allPods), func(p *pod) bool { return p.node == nil || nodetest.Parts(p.node).Running.Err() != nil })
	if len(open) == 0 {
		return nil
	}
	latest := slices.MaxFunc(open, func(a, b *pod) int {
		aTerm, aIndex := nodetest.Parts(a.node).Store.LastEntry()
		bTerm, bIndex := nodetest.Parts(b.node).Store.LastEntry()
		return cmp.Or(cmp.Compare(nodetest.Parts(a.node).Members.Identity().Generation, nodetest.Parts(b.node).Members.Identity().Generation),
			cmp.Compare(aTerm, bTerm), cmp.Compare(aIndex, bIndex))
	}).node
	if nodetest.Parts(latest).RemainingGrantDelay() > 0 || sim.cannotReserveFirstToken(latest) {
		return nil
	}
	var voters []string
	for _, m := range nodetest.Parts(latest).Members.Members() {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	// Other nodes find a pod that has moved only through the registry.
	up := slices.DeleteFunc(open, func(p *pod) bool {
		return !slices.Contains(voters, nodetest.Parts(p.node).Members.ServerID()) || (sim.registryFaulty && p.host != p.id)
	})
	var connected []*raftlease.Node
	for _, p := range up {
		if !slices.ContainsFunc(up, func(other *pod) bool { return slices.Contains(sim.partitionedPairs, [2]string{p.host, other.host}) }) {
			connected = append(connected, p.node)
		}
	}
	if 2*len(connected) <= len(voters) {
		return nil
	}
	return connected
}

// cannotReserveFirstToken reports whether a fault of the registry may keep the new cluster of n from granting. A cluster
// must write its first token to the cluster record before its first grant (G2). The caller must hold sim.mu.
func (sim *operationsSim) cannotReserveFirstToken(n *raftlease.Node) bool {
	const registryTimeout = 15 * time.Second // a request that the fault has swallowed blocks for this long
	parts := nodetest.Parts(n)
	hasStarted := parts.State != nil && parts.State.Index() > parts.Members.Identity().StartIndex
	return !hasStarted && (sim.registryFaulty || time.Since(sim.registryBackAt) < registryTimeout)
}
