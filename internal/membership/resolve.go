package membership

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// ResolveCluster makes one attempt to find or form the cluster of this data directory, and stores the result. done is
// false while that depends on other nodes, and WaitReason then explains why. An error is permanent.
func (m *Membership) Enter(ctx context.Context) (done bool, err error) {
	id := m.ids.identity()
	found, founds := true, id.Cluster == "" || id.Restored
	switch {
	case id.Restored:
		id, found, err = m.resolveAfterRestore(ctx, id)
	case id.Cluster != "":
		found, err = m.checkRejoin(ctx)
		id = m.ids.identity()
	case m.cfg.Join != "":
		id, found, err = m.resolveFromJoinAddress(ctx, id)
	case m.cfg.Cluster.Alone():
		id = asFounder(id, id.Disk)
	case m.cfg.Cluster.Registry() != nil:
		id, found, err = m.resolveFromRegistry(ctx, id)
	default:
		if id, found, err = m.resolveFromFounders(ctx, id); found {
			err = m.checkSharedAddress(ctx)
		}
	}
	id.Uses = max(id.Uses, m.levelUsedBy(id.Cluster))
	if err = cmp.Or(err, m.checkLevel(id)); err != nil || !found {
		return false, err
	}
	if why := m.cfg.Store.Claimable(); why != nil {
		m.waitFor(why.Error())
		return false, nil
	}
	m.waitFor("")
	if founds && id.Wait > 0 {
		m.log.Warn("starting a new cluster, which grants nothing until the leases of the previous one have expired", "wait", id.Wait)
	}
	id.Place = m.describe().Place
	return true, m.ids.activate(id)
}

// checkRejoin reports whether a restarted server may start Raft. A voter first waits for a majority of the voters,
// without which the cluster can do nothing anyway. Together they know whether the data directory was rolled back.
func (m *Membership) checkRejoin(ctx context.Context) (found bool, err error) {
	id := m.ids.identity()
	responses := m.probeAll(ctx)
	if err := cmp.Or(m.checkSingleNodeConflict(responses), m.checkReplaced(responses)); err != nil {
		return false, err
	}
	maps.DeleteFunc(responses, func(_ string, g Greeting) bool { return g.Cluster != id.Cluster })
	if err := m.checkCopy(ctx, responses); err != nil {
		return false, err
	}
	voters, term := m.voters(), uint64(0) // as this disk remembers them
	for _, g := range responses {
		if g.Term > term {
			term = g.Term
			voters = slices.DeleteFunc(slices.Clone(g.Members), func(s Member) bool { return !s.Voter })
		}
	}
	if err := m.checkRemoved(responses); err != nil {
		return false, err
	}
	votes := slices.ContainsFunc(voters, func(s Member) bool { return s.Disk == id.Disk })
	missing := m.unresponsive(voters, responses)
	if !votes || 2*len(missing) < len(voters) {
		if err := m.checkBeforeRejoin(ctx); err != nil {
			return false, err
		}
		return m.undoRetirement(ctx)
	}
	m.waitFor(m.explainNoMajority(ctx, missing))
	return false, m.checkClusterLost(ctx, responses)
}

// checkSingleNodeConflict rejects the data directory of a single-node cluster that is now configured with the founders
// of another cluster. Both clusters have granted the same leases.
func (m *Membership) checkSingleNodeConflict(responses map[string]Greeting) error {
	id := m.ids.identity()
	if len(m.Members()) != 1 || !slices.Equal(id.Founders, []string{id.Disk}) {
		return nil
	}
	for _, addr := range m.cfg.Cluster.Founders() {
		if g := responses[addr]; g.Cluster != "" && g.Cluster != id.Cluster && !slices.Contains(id.Follows, g.Cluster) {
			return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("founder %q at %q is in cluster %q, but this data directory holds a separate single-node cluster: "+
				"start this node with an empty directory to join the founder's cluster", g.From.Node, addr, g.Cluster))
		}
	}
	return nil
}

// checkCopy rejects a data directory that was copied or rolled back, as far as the other nodes can detect that. It may
// lack votes and entries that the server had acknowledged, so two servers could lead, or a grant could be lost. Two
// processes must not start as one server either, from copies of a directory that was in no cluster yet.
//
// It also rejects the directory of a different node than the certificate names, which the members would not accept.
func (m *Membership) checkCopy(ctx context.Context, responses map[string]Greeting) error {
	id := m.ids.identity()
	_, last := m.cfg.Store.Last()
	for addr, g := range responses {
		if g.From.Disk == id.Disk {
			return duplicateServerError(addr)
		}
		for _, s := range g.Members {
			if s.Disk != id.Disk {
				continue
			}
			if s.Incarnation >= id.Incarnation || s.Committed > last { // nobody was told of this start
				return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("data directory is an outdated copy of the directory of node %q, "+
					"according to node %q: start this node with an empty directory", id.Node, g.From.Node))
			}
			if g, runs := m.probe(ctx, []string{s.Address})[s.Address]; runs && g.From.Disk == id.Disk {
				return duplicateServerError(s.Address)
			}
			if known := s.Node != s.Disk; known && s.Node != id.Node && m.certified() {
				return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("data directory belongs to node %q, according to node %q, "+
					"but the certificate names node %q: start this node with its own directory or an empty one", s.Node, g.From.Node, id.Node))
			}
		}
	}
	return nil
}

// checkDuplicate stops a running server if another process uses its server ID with a later incarnation, or with the
// same one. The latter means that both started from copies of one directory, and could not reach each other.
func (m *Membership) checkDuplicate(responses map[string]Greeting) error {
	me := m.describe()
	for addr, g := range responses {
		if g.From.Disk == me.Disk && g.From.Incarnation >= me.Incarnation {
			return duplicateServerError(addr)
		}
		for _, s := range g.Members {
			if g.Cluster == m.Cluster() && s.Disk == me.Disk && s.Incarnation > me.Incarnation {
				return duplicateServerError(s.Address)
			}
		}
	}
	return nil
}

func duplicateServerError(addr string) error {
	return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("the node at %q uses this data directory or a copy of it: "+
		"give each node its own directory, which must be empty at the first start", addr))
}

var (
	// ErrRemoved ends a node whose disk is no member of its cluster any more. The next start
	// joins with an empty one.
	ErrRemoved = errors.New("was removed from its cluster")
	// ErrFounders ends a node that was given other founders than the others.
	ErrFounders = errors.New("founders differ")
)

// checkRemoved resets the data directory if a current leader of its cluster does not list this server. That is always
// safe, because to the other servers it looks like a lost disk. Only the leader knows the members: this server's own
// log may show a membership that was never committed, or a removal from before it joined again.
func (m *Membership) checkRemoved(responses map[string]Greeting) error {
	id := m.ids.identity()
	for _, g := range responses {
		if !id.Member || !g.Leads || g.Cluster != id.Cluster || g.Term < m.cfg.Store.Stable.Promised() ||
			slices.ContainsFunc(g.Members, func(s Member) bool { return s.Disk == id.Disk }) {
			continue
		}
		return m.markForReset(fmt.Errorf("the leader, node %q, does not list it as a member", g.From.Node))
	}
	return nil
}

// markForReset makes this disk an empty one at the next start.
func (m *Membership) markForReset(why error) error {
	if err := m.ids.markForReset(); err != nil {
		return err
	}
	return fmt.Errorf("node %q %w: %w", m.ids.identity().Node, ErrRemoved, why)
}

func describeMembers(servers []Member) string {
	var names []string
	for _, s := range servers {
		names = append(names, s.Node+" at "+s.Address)
	}
	return strings.Join(names, ", ")
}

// clusterID derives the ID of a cluster from the server IDs of its founders.
func clusterID(founders []string) string {
	h := sha256.Sum256([]byte(strings.Join(founders, "\n")))
	return hex.EncodeToString(h[:8])
}
