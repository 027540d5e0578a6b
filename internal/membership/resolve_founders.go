package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// resolveFromFounders joins or forms the cluster of the founders. The node at the first address forms it when all
// founders are in no cluster and have the same list. The other founders find their server IDs in its response, and
// every other server joins.
//
// Two clusters can therefore never form: each would need an empty directory at every address, and a cluster that can
// elect a leader has its voters at most of them (spec/membership). The founders have to report the same server IDs
// twice, because only that shows a moment at which all were empty.
func (m *Membership) resolveFromFounders(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	list := m.cfg.Cluster.Founders()
	responses := m.probeAll(ctx)
	if err := m.checkCopy(ctx, responses); err != nil {
		return id, false, err
	}
	dropReplacedClusters(responses)
	me := m.describe()
	known, serverIDs := map[string]Server{}, []string{id.Disk}
	clusters, last, silent := map[string]int{}, Greeting{}, 0
	var missing []string
	for _, addr := range list {
		if addr == me.Address {
			continue
		}
		g, ok := responses[addr]
		switch {
		case !ok:
			missing = append(missing, addr)
			silent++
			continue
		case g.Joins: // it has waited in vain for a member, if nobody else has found one
			missing = append(missing, fmt.Sprintf("the node at %s to finish joining cluster %s or to abandon it", addr, g.Cluster))
			continue
		case g.Cluster != "":
			// Who is no founder believes a majority: one address may lead to another cluster.
			clusters[g.Cluster]++
			if slices.Contains(g.Founders, id.Disk) || 2*clusters[g.Cluster] > len(list) || hasMemberAt(g, me) {
				return asJoiner(id, g), true, nil
			}
			last = g
			missing = append(missing, fmt.Sprintf("more founders besides the node at %s to be in cluster %s", addr, g.Cluster))
			continue
		case !slices.Equal(g.Addresses, list):
			return id, false, fmt.Errorf("%w: node %q at %q has %s, this node has %s: give all nodes the same list",
				ErrFounders, g.From.Node, addr, strings.Join(g.Addresses, ","), strings.Join(list, ","))
		}
		s := g.From
		if twin, twice := known[s.Disk]; twice {
			missing = append(missing, fmt.Sprintf("a different node at %s or at %s, which both reach node %q", twin.Address, addr, s.Node))
		}
		s.Address = addr
		known[s.Disk], serverIDs = s, append(serverIDs, s.Disk)
	}
	if len(clusters) == 1 && silent == 0 && sharesMajority(last.Addresses, list) {
		return asJoiner(id, last), true, nil // none of them knows another cluster
	}
	if len(missing) == 0 && me.Address != list[0] {
		missing = []string{list[0] + " to bootstrap it"}
	}
	if len(missing) > 0 {
		m.waitFor("the cluster forms when all its founders are up, waiting for " + strings.Join(missing, ", "))
		return id, false, nil
	}
	formed := asFounder(id, serverIDs...)
	formed.Servers = known
	if again := m.pendingCluster == formed.Cluster; !again && len(list) > 1 {
		m.pendingCluster = formed.Cluster
		m.wakeUp()
		return id, false, nil
	}
	return formed, true, nil
}

// Wakeups returns a channel that receives when the next call of ResolveCluster may make progress, so that founders
// need not wait for their next periodic attempt.
func (m *Membership) News() <-chan struct{} { return m.news }

func (m *Membership) wakeUp() {
	select {
	case m.news <- struct{}{}:
	default:
	}
}

// noticeFounder triggers another attempt if probe comes from a founder that has just started or has formed the cluster.
// It is called while this node is in no cluster. It ignores other probes from founders that the last round reached,
// because two waiting founders would otherwise wake each other continuously.
func (m *Membership) noticeFounder(probe Probe) {
	m.mu.Lock()
	_, reached := m.founderAddresses[probe.From.Disk]
	m.mu.Unlock()
	if len(m.cfg.Cluster.Founders()) > 0 && probe.From.Disk != "" && probe.From.Disk != m.Self() && (!reached || probe.Cluster != "") {
		m.wakeUp()
	}
}

// checkSharedAddress rejects a founder's address that leads to several nodes, such as the name of a service. Each of
// those nodes could find itself there and form a cluster of its own.
func (m *Membership) checkSharedAddress(ctx context.Context) error {
	for _, addr := range m.cfg.Cluster.Founders() {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		servers := m.cfg.Calls.Survey(ctx, addr)
		cancel()
		if i := slices.IndexFunc(servers, func(s Server) bool { return s.Disk != servers[0].Disk }); i >= 0 {
			return fmt.Errorf("%w: the address %q reaches more than one node (%q and %q): give each founder its own address, "+
				"or use a registry (kube.Cluster or sqlstore.Cluster)", ErrFounders, addr, servers[0].Node, servers[i].Node)
		}
	}
	return nil
}

// checkFoundersLost gives a disk up that came to join, when nobody at a founder's address has ever
// been a member: the disks of the cluster were lost, and the founders form another one.
func (m *Membership) checkFoundersLost(responses map[string]Greeting) error {
	list, me := m.cfg.Cluster.Founders(), m.describe()
	if m.ids.identity().Member || len(list) == 0 {
		return nil
	}
	for _, addr := range list {
		if g, ok := responses[addr]; addr != me.Address && (!ok || g.Cluster != "" && !g.Joins) {
			return nil
		}
	}
	return m.markForReset(errors.New("the cluster that it was joining is lost: no node at a founder's address is a member"))
}

// asFounder returns id as a founder of the cluster that these servers form.
func asFounder(id raftstore.Identity, serverIDs ...string) raftstore.Identity {
	id.Founders = slices.Sorted(slices.Values(serverIDs))
	id.Cluster, id.Member = clusterID(id.Founders), true
	return id
}

// sharesMajority reports whether the list of founders before may have been changed into now, which requires that more
// than half of its addresses remain. Another service that has a node at one of the addresses has an unrelated list.
func sharesMajority(before, now []string) bool {
	kept := slices.DeleteFunc(slices.Clone(before), func(addr string) bool { return !slices.Contains(now, addr) })
	return 2*len(kept) > len(before)
}

// hasMemberAt reports whether one of members has this address. For the address of an empty node, that member is the
// node's previous data directory.
func hasMemberAt(g Greeting, me Server) bool {
	return slices.ContainsFunc(g.Members, func(s Member) bool { return s.Address == me.Address && me.Address != "" })
}

// asJoiner returns id as a server in the cluster of the node that sent resp.
func asJoiner(id raftstore.Identity, g Greeting) raftstore.Identity {
	id.Cluster, id.Follows, id.Servers = g.Cluster, g.Follows, map[string]Server{g.From.Disk: g.From}
	for _, s := range g.Members {
		if s.Disk != id.Disk && s.Address != "" {
			id.Servers[s.Disk] = s.Server
		}
	}
	if slices.Contains(g.Founders, id.Disk) {
		id.Founders, id.Member = g.Founders, true
	}
	return id
}
