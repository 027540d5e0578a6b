package survey

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
)

// warningSecondCluster is the kind of the warning that several clusters respond. No node reports it, because each knows
// only its own cluster.
const warningSecondCluster = "second-cluster"

// findSecondCluster returns a warning if nodes of several clusters have responded. Only a cluster with a leader counts:
// a node that is forming, or is left of a lost cluster, grants nothing.
//
// The text names each cluster with an address at which it has responded, so that the operator can pass that to --addr.
// It blames none, because best may belong to the stray one.
func (s Result) findSecondCluster(best client.Status) (w cluster.Warning, found bool) {
	var clusterIDs, descriptions []string
	w.Kind = warningSecondCluster
	for _, addr := range slices.Sorted(maps.Keys(s.StatusByAddr)) {
		st := s.StatusByAddr[addr]
		grants := st.Leader != "" && st.Cluster != ""
		// A single node that listens on all interfaces advertises no address, and has also responded at the operator's.
		if !grants || addr == "" || slices.Contains(clusterIDs, st.Cluster) {
			continue
		}
		clusterIDs = append(clusterIDs, st.Cluster)
		descriptions = append(descriptions, fmt.Sprintf("%s at %s is in cluster %s", st.ID, addr, st.Cluster))
		if w.Node == "" && st.Cluster != best.Cluster {
			w.Node = st.ID
		}
	}
	w.Text = fmt.Sprintf("%d separate clusters respond, so a lease can have a holder in each (%s): see %s in docs/operations/runbook.md",
		len(clusterIDs), strings.Join(descriptions, ", "), warningSecondCluster)
	return w, len(clusterIDs) > 1
}
