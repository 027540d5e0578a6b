package membership

import (
	"cmp"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// Probe is a discovery probe.
type Probe struct {
	From    Server
	Cluster string // the sender's cluster ID; "" while it has none
	Digest  uint64 // hash of the sender's member list (digestMembers); 0 always requests the responder's list
}

// ProbeResponse is a node's description of itself and its cluster.
type ProbeResponse struct {
	From             Server
	Cluster          string   // the responder's cluster ID; "" while it has none
	FounderAddresses []string // the founders' addresses, as configured
	FounderIDs       []string // the IDs of the servers that formed the cluster
	Predecessors     []string // the clusters from which this one inherited its state, oldest first
	Members          []Member // the latest configuration that the responder knows
	Joining          bool     // the responder has chosen the cluster but has never been a member, or has none and forms none
	IsLeader         bool     // the responder serves as leader
	KnowsLeader      bool     // the responder knows a leader
	Unstarted        bool     // the responder's cluster is empty, and grants nothing while another cluster probes it
	Term             uint64
	Callers          []string // addresses of recent probe senders that the responder's member list does not have
	ProcessID        uint64   // random, so that a node recognizes its own response at any address
	SeenAddress      string   // where the probe came from: a founder's address, or only a host
	Standby          bool     // the responder leads, and confirms that the probe's sender is not about to get a vote
	FormatLevel      Level    // the highest format level that the responder knows its cluster to use

	// SameMembers means that the responder's members match Probe.Digest. They are not transmitted, and the receiver
	// fills Members with its own.
	SameMembers bool
	Settings    Settings
	Warnings    []cluster.Warning // the responder's own warnings
	Outages     []Outage          // sent only by a leader

	GrantDelay time.Duration // the responder leads a new cluster, and grants nothing for this long

	// These three are for tokenLine.
	Clock        uint64 // the responder's time of day, as a token
	TokenBase    uint64 // see raftstore.Identity.TokenBase
	TokensRaised bool   // the counter has reached the line since all voters were last stopped

	// behind is how many commits the receiver knew beyond From.Committed when the response arrived. The commit indexes
	// alone would favor a distant server, which reads its own later than a near one does.
	behind uint64
}

// selfReport returns the first-hand description of the server that sent resp from addr.
func selfReport(resp ProbeResponse, addr string) serverReport {
	resp.From.Address = cmp.Or(resp.From.Address, addr)
	return serverReport{Server: resp.From, firstHand: true}
}
