package membership

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// chooseClusterAdvice is the remedy when two clusters meet. A node cannot tell whose data matters.
const chooseClusterAdvice = "decide whose data to keep: to keep that cluster's data, " + raftstore.StartEmptyAdvice +
	"; to keep this node's data, follow " + raftstore.RestoreProcedure

// checkOtherClusters returns a fatal error if a node of another cluster shows that this server must not continue.
func (rs *clusterResolver) checkOtherClusters(responses map[string]ProbeResponse) error {
	conflict := checkSingleNodeConflict(rs.ids.identity(), rs.roster.members(), rs.cfg.Cluster.Founders(), responses)
	replaced := rs.checkClusterNotReplaced(responses)
	return cmp.Or(conflict, replaced)
}

// checkSingleNodeConflict returns an error if the data directory holds a single-node cluster, but its configured
// founders are in another cluster. Both may have granted the same leases, and either may have the data that matters.
func checkSingleNodeConflict(id raftstore.Identity, members []Member, founders []string, responses map[string]ProbeResponse) error {
	if len(members) != 1 || !slices.Equal(id.Founders, []string{id.ServerID}) {
		return nil
	}
	for _, addr := range founders {
		resp := responses[addr]
		// A successor that runs is left to checkClusterNotReplaced, and one with the same founders waits for this node if it is
		// among them. Any other is about to start, perhaps as a drill, and only a stop keeps this directory intact.
		hasLed := resp.From.LastTerm > 1 // it then waits only for its disk, as after a power cut
		waits := !hasLed && slices.Equal(resp.FounderAddresses, founders) && slices.Contains(founders, members[0].Address)
		runsOrWaits := resp.From.Incarnation > 0 || waits
		expected := slices.Contains(lineage(id), resp.Cluster) || (slices.Contains(resp.Predecessors, id.Cluster) && runsOrWaits)
		if resp.Cluster != "" && !expected && !resp.Unstarted && !resp.isRedirected() {
			return directoryError("founder %q at %q is in cluster %q, but this data directory holds a separate single-node cluster, "+
				"and two clusters cannot merge: if that founder belongs to another service, correct this node's list of founders; "+
				"otherwise %s",
				resp.From.Node, addr, resp.Cluster, chooseClusterAdvice)
		}
	}
	return nil
}

// checkClusterNotReplaced marks the data directory for reset and returns an error if another cluster has started from
// this cluster's state. That means that an operator has declared this cluster lost. With a registry the check is
// skipped, because the cluster record decides.
func (rs *clusterResolver) checkClusterNotReplaced(responses map[string]ProbeResponse) error {
	if rs.cfg.hasRegistry() {
		return nil
	}
	own := rs.ids.clusterID()
	for _, resp := range responses {
		runsRaft := resp.From.Incarnation > 0
		if runsRaft && slices.Contains(resp.Predecessors, own) {
			reason := fmt.Errorf("node %q is in cluster %s, which has replaced this one", resp.From.Node, resp.Cluster)
			return rs.ids.markForResetInto(rs.redirectionTo(resp, responses), reason, true)
		}
	}
	return nil
}

// checkDirectoryNotCopied returns an error if the responses show that this data directory was copied or rolled back.
// Such a directory may lack votes and entries that the server had acknowledged, so two servers could lead, or a grant
// could be lost. The check also stops two processes that share a server ID because their directory was copied before it
// joined a cluster.
//
// It also rejects a directory that belongs to a different node than the certificate names, because the members would
// not accept it.
func (rs *clusterResolver) checkDirectoryNotCopied(ctx context.Context, responses map[string]ProbeResponse) error {
	id := rs.ids.identity()
	_, lastIndex := rs.cfg.Store.LastEntry()
	for addr, resp := range responses {
		if resp.From.ID == id.ServerID {
			return duplicateServerError(addr)
		}
		for _, s := range resp.Members {
			if s.ID != id.ServerID {
				continue
			}
			// This process has not announced its incarnation yet. If a peer already knows that incarnation, another
			// process must have used it.
			if s.Incarnation >= id.Incarnation || s.Committed > lastIndex {
				return directoryError("data directory is an outdated copy of the directory of node %q, "+
					"according to node %q: %s", id.Node, resp.From.Node, raftstore.StartEmptyAdvice)
			}
			original, running := rs.discovery.probe(ctx, []string{s.Address})[s.Address]
			if running && original.From.ID == id.ServerID {
				return duplicateServerError(s.Address)
			}
			if nodeKnown := s.Node != s.ID; nodeKnown && s.Node != id.Node && rs.cfg.nodeIDsAreCertified() {
				return directoryError("data directory belongs to node %q, according to node %q, "+
					"but the certificate names node %q: give this node its own directory, or %s",
					s.Node, resp.From.Node, id.Node, raftstore.StartEmptyAdvice)
			}
		}
	}
	return nil
}

// checkServerIDUnique returns a fatal error if another process uses this server's ID with the same or a later
// incarnation. The same incarnation means that both processes started from copies of one directory, and could not reach
// each other at the time.
func checkServerIDUnique(self Server, clusterID string, responses map[string]ProbeResponse) error {
	for addr, resp := range responses {
		if resp.From.ID == self.ID && resp.From.Incarnation >= self.Incarnation {
			return duplicateServerError(addr)
		}
		for _, s := range resp.Members {
			if resp.Cluster == clusterID && s.ID == self.ID && s.Incarnation > self.Incarnation {
				return duplicateServerError(s.Address)
			}
		}
	}
	return nil
}

// checkStillMember marks the data directory for reset and returns an error if a current leader of its cluster does not
// list this server. A reset is always safe, because to the other servers it looks like a lost disk. Only the leader's
// list is reliable: this server's own log may show a membership that was never committed, or a removal from before it
// joined again.
func (rs *clusterResolver) checkStillMember(responses map[string]ProbeResponse) error {
	id := rs.ids.identity()
	if !id.Member {
		return nil
	}
	for _, resp := range responses {
		isCurrentLeader := resp.IsLeader && resp.Cluster == id.Cluster && resp.Term >= rs.cfg.Store.Stable.Promised()
		if isCurrentLeader && !hasMember(resp.Members, id.ServerID) {
			var next *raftstore.Identity
			if rs.isRedirected() { // any other node may have been given new founders in order to leave this cluster
				next = rs.redirectionTo(resp, responses)
			}
			return rs.ids.markForResetInto(next, fmt.Errorf("the leader, node %q, does not list it as a member", resp.From.Node), false)
		}
	}
	return nil
}

func duplicateServerError(addr string) error {
	return directoryError("the node at %q uses this data directory or a copy of it: "+
		"give each node its own directory, which must be empty at the first start", addr)
}

// directoryError returns an error that matches raftstore.ErrDirectory.
func directoryError(format string, args ...any) error {
	return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf(format, args...))
}

// A node with an empty directory asks only the founders, and forms a cluster if they are empty too. A founder that
// empties its directory for a successor in which no founder is a member is therefore redirected: it restarts as a joiner
// of that successor. The redirection lasts only while the node keeps the same founders.
//
// Other nodes form no cluster, and are not redirected. As members of the successor they would not hold the founders back,
// and would switch off checkSingleNodeConflict, which ends the overlap.

// foundersName names the nodes with which this one could form a cluster. It returns "" with a registry.
func (c *Config) foundersName() string {
	if c.Cluster.Alone() {
		return "alone"
	}
	return strings.Join(c.Cluster.Founders(), ",")
}

// isRedirected reports whether this server was redirected to its cluster, and still has the founders of that time.
func (rs *clusterResolver) isRedirected() bool {
	from := rs.ids.identity().RedirectedFrom
	return from != "" && from == rs.cfg.foundersName()
}

// isRedirected reports whether the responder is a redirected founder that its successor has not admitted yet. It has no
// data, and is no evidence that the successor still exists, so no other cluster may yield to it, stop or wait for it. It
// therefore tells other clusters that it has not started Raft, which every other joiner has.
func (resp ProbeResponse) isRedirected() bool { return resp.Joining && resp.From.Incarnation == 0 }

// redirectionTo returns the identity of a joiner of target's cluster. It returns nil if an empty directory would form no
// cluster, as when a founder is a member of that cluster or of an unrelated one.
func (rs *clusterResolver) redirectionTo(target ProbeResponse, responses map[string]ProbeResponse) *raftstore.Identity {
	founders := rs.cfg.Cluster.Founders()
	isFounder := rs.cfg.Cluster.Alone() || slices.Contains(founders, rs.local.describe().Address)
	if !isFounder {
		return nil
	}
	next, servers := raftstore.NewIdentity(""), map[string]Server{}
	for addr, resp := range responses {
		staysMember := resp.Cluster != "" && !resp.Joining && !slices.Contains(target.Predecessors, resp.Cluster)
		if staysMember && slices.Contains(founders, addr) {
			return nil
		}
		if resp.Cluster == target.Cluster {
			resp.From = selfReport(resp, addr).Server
			next = asJoiner(next, resp)
			maps.Copy(servers, next.Servers)
		}
	}
	next.Servers, next.RedirectedFrom = servers, rs.cfg.foundersName()
	return &next
}

func anyKnowsLeader(responses map[string]ProbeResponse, clusterID string) bool {
	for _, resp := range responses {
		if resp.Cluster == clusterID && resp.KnowsLeader {
			return true
		}
	}
	return false
}
