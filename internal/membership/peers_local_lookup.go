package membership

import (
	"context"
	"slices"

	"github.com/raftlease/raftlease/cluster"
)

// lookupResult is the result of cluster.Registry.Find.
type lookupResult struct {
	addresses []string
	err       error
}

// queryRegistry fetches this node's place and location, unless they are known, and the addresses of the replicas.
func (n *localNode) queryRegistry(ctx context.Context) lookupResult {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	_, err := n.fetchPlace(ctx)
	n.cfg.logRetryable("get the volume identity from the registry", err)
	n.fetchLocation(ctx)
	addresses, err := n.cfg.Cluster.Registry().Find(ctx, n.describeForRegistry())
	n.cfg.logRetryable("look up the other replicas", err)
	return lookupResult{addresses, err}
}

// recordLookup stores result. A failed lookup that returned no address leaves the previous addresses in place.
func (n *localNode) recordLookup(result lookupResult) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lookupErr = result.err
	if result.err == nil || len(result.addresses) > 0 {
		n.listedAddresses = result.addresses
	}
}

// silentReplicas returns the addresses that the registry lists and at which no node responded. err is the error of the
// last lookup, after which the list may be incomplete.
func (n *localNode) silentReplicas(responses map[string]ProbeResponse) (silent []string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	silent = slices.DeleteFunc(slices.Clone(n.listedAddresses), func(addr string) bool {
		_, responded := responses[addr]
		return responded || addr == n.address
	})
	return silent, n.lookupErr
}

// fetchLocation requests this node's failure domains from the registry, unless they are known.
func (n *localNode) fetchLocation(ctx context.Context) {
	locator, ok := n.cfg.Cluster.Registry().(cluster.Locator)
	n.mu.Lock()
	known := n.location != nil
	n.mu.Unlock()
	if !ok || known {
		return
	}
	location, err := locator.Locate(ctx, n.describeForRegistry())
	if err != nil {
		n.cfg.logRetryable("get the machine and zone from the registry", err)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.location = &location
}

// fetchPlace returns the place of this node's volume, which it requests from the registry once. It returns "" if there
// is no registry.
func (n *localNode) fetchPlace(ctx context.Context) (string, error) {
	registry := n.cfg.Cluster.Registry()
	if registry == nil {
		return "", nil
	}
	n.mu.Lock()
	known := n.place
	n.mu.Unlock()
	if known != "" {
		return known, nil
	}
	place, err := registry.Place(ctx, n.describeForRegistry())
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		n.place = place
	}
	return place, err
}

// goneChecker returns a goneFunc that checks whether a voter's volume is lost. It consults responses first, then this
// node's own place, and then the registry. A server is gone if another server runs on its volume. A server whose place
// is unknown never counts as gone.
func (n *localNode) goneChecker(ctx context.Context, responses map[string]ProbeResponse) goneFunc {
	return func(v cluster.Voter) bool {
		if v.Place == "" {
			return false
		}
		for _, resp := range responses {
			if resp.From.Place == v.Place {
				return resp.From.ID != v.Server
			}
		}
		if place, err := n.fetchPlace(ctx); err == nil && place == v.Place {
			return n.ids.serverID() != v.Server
		}
		gone, err := n.cfg.Cluster.Registry().Gone(ctx, v.Place)
		n.cfg.logRetryable("ask the registry whether a volume is gone", err)
		return gone && err == nil
	}
}
