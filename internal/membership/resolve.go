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

// Enter finds the cluster that this disk belongs to, or forms it, by asking the others
// once. It remembers it on disk. done is false while that depends on others, see
// Waiting; an error is one that trying again does not cure.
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

// checkRejoin looks whether this disk may take part again. So it waits for a majority of
// the voters, without which nothing can be done anyway: together they know whether
// the disk is what it was.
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

// checkSingleNodeConflict refuses a disk that was a cluster of its own and is meant for another one
// now: both have granted the same leases.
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

// checkCopy refuses a data directory that was copied, or set back to an older copy,
// as far as others can tell. It may have forgotten votes and entries that it had
// acknowledged: with it two servers could lead, or a grant could be lost. Nor may two
// processes begin as one server, with copies of a directory that was in no cluster yet.
// It also refuses the directory of another node than the certificate names: members would not talk to it.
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

// checkDuplicate ends this server when a later process runs on its disk, or one that began
// when this one did: both on copies of one directory, neither of which could see the other.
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

// checkRemoved gives the disk up when a leader of its cluster does not list it. That is
// always safe: to everybody else it is a disk that was lost. Only who leads knows who is
// a member: this server's own log may tell of a membership that never came about, or of
// a removal before it joined again.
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

// clusterID names the cluster that these disks form.
func clusterID(founders []string) string {
	h := sha256.Sum256([]byte(strings.Join(founders, "\n")))
	return hex.EncodeToString(h[:8])
}
