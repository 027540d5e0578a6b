package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// checkOtherClusters returns a fatal error if a node of another cluster shows that this server must not continue.
func (rs *resolver) checkOtherClusters(responses map[string]ProbeResponse) error {
	conflict := checkSingleNodeConflict(rs.ids.identity(), len(rs.roster.members()), rs.cfg.Cluster.Founders(), responses)
	replaced := rs.checkReplaced(responses)
	return cmp.Or(conflict, replaced)
}

// checkSingleNodeConflict rejects the data directory of a single-node cluster that is now configured with the founders
// of another cluster. Both clusters have granted the same leases.
func checkSingleNodeConflict(id raftstore.Identity, members int, founders []string, responses map[string]ProbeResponse) error {
	if members != 1 || !slices.Equal(id.Founders, []string{id.ServerID}) {
		return nil
	}
	for _, addr := range founders {
		resp := responses[addr]
		if resp.Cluster != "" && resp.Cluster != id.Cluster && !slices.Contains(id.Predecessors, resp.Cluster) {
			return directoryError("founder %q at %q is in cluster %q, "+
				"but this data directory holds a separate single-node cluster: "+
				"start this node with an empty directory to join the founder's cluster", resp.From.Node, addr, resp.Cluster)
		}
	}
	return nil
}

// checkReplaced resets the data directory if another cluster has started from the state of this one, which means that
// an operator has declared this one lost. With a registry, the cluster record decides that instead.
func (rs *resolver) checkReplaced(responses map[string]ProbeResponse) error {
	if rs.cfg.hasRegistry() {
		return nil
	}
	own := rs.ids.clusterID()
	for _, resp := range responses {
		runsRaft := resp.From.Incarnation > 0
		if runsRaft && slices.Contains(resp.Predecessors, own) {
			return rs.ids.markForReset(fmt.Errorf("node %q is in cluster %s, which has replaced this one",
				resp.From.Node, resp.Cluster))
		}
	}
	return nil
}

// checkCopy rejects a data directory that was copied or rolled back, as far as the other nodes can detect that. It may
// lack votes and entries that the server had acknowledged, so two servers could lead, or a grant could be lost. Two
// processes must not start as one server either, from copies of a directory that was in no cluster yet.
//
// It also rejects the directory of a different node than the certificate names, which the members would not accept.
func (rs *resolver) checkCopy(ctx context.Context, responses map[string]ProbeResponse) error {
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
			// This process has not announced its incarnation yet, so a peer can know it only from another process.
			if s.Incarnation >= id.Incarnation || s.Committed > lastIndex {
				return directoryError("data directory is an outdated copy of the directory of node %q, "+
					"according to node %q: start this node with an empty directory", id.Node, resp.From.Node)
			}
			original, running := rs.discovery.probe(ctx, []string{s.Address})[s.Address]
			if running && original.From.ID == id.ServerID {
				return duplicateServerError(s.Address)
			}
			if nodeKnown := s.Node != s.ID; nodeKnown && s.Node != id.Node && rs.cfg.certified() {
				return directoryError("data directory belongs to node %q, according to node %q, "+
					"but the certificate names node %q: start this node with its own directory or an empty one",
					s.Node, resp.From.Node, id.Node)
			}
		}
	}
	return nil
}

// checkDuplicate stops a running server if another process uses its server ID with a later incarnation, or with the
// same one. The latter means that both started from copies of one directory, and could not reach each other.
func checkDuplicate(self Server, clusterID string, responses map[string]ProbeResponse) error {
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

// checkRemoved resets the data directory if a current leader of its cluster does not list this server. That is always
// safe, because to the other servers it looks like a lost disk. Only the leader knows the members: this server's own
// log may show a membership that was never committed, or a removal from before it joined again.
func (rs *resolver) checkRemoved(responses map[string]ProbeResponse) error {
	id := rs.ids.identity()
	if !id.Member {
		return nil
	}
	for _, resp := range responses {
		isCurrentLeader := resp.IsLeader && resp.Cluster == id.Cluster && resp.Term >= rs.cfg.Store.Stable.Promised()
		if isCurrentLeader && !hasMember(resp.Members, id.ServerID) {
			return rs.ids.markForReset(fmt.Errorf("the leader, node %q, does not list it as a member", resp.From.Node))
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
