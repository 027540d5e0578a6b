package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/transport/secure"
)

const (
	probeTimeout    = time.Second           // of a round of greetings
	stragglerWait   = 50 * time.Millisecond // for an answer that a round can do without
	callerRetention = 10 * time.Second      // for which an address is greeted in turn
	maxCallers      = 64                    // addresses that are: anybody can name some
	// A round greets so many addresses at once, and then one in each greetGap: a hundred connections
	// at once would hold up renewals (G8).
	probeBurst = 16
	probeGap   = time.Millisecond
)

// Calls are the membership requests that a node sends to other nodes.
type Calls interface {
	// Hello greets whoever answers at address.
	Hello(ctx context.Context, address string, probe Probe) (Greeting, error)
	// Remove asks server to take node out of the cluster, if it leads. Errors are those
	// of replica.Peers.
	Remove(ctx context.Context, server, node string) error
	// Record asks server to load the cluster record, or to swap it if swap is not nil.
	Record(ctx context.Context, server string, swap *Swap) (cluster.Record, error)
	// Survey returns the servers that answer at address. It tries every IP address of the host
	// and several new connections, because DNS or a load balancer may hide more than one.
	Survey(ctx context.Context, address string) []Server
}

// Probe is a discovery probe.
type Probe struct {
	From    Server
	Cluster string // empty while in none
	Digest  uint64 // of the sender's members, see digestOf; 0 to receive the list in any case
}

// ProbeResponse is a node's description of itself and its cluster.
type Greeting struct {
	From      Server
	Cluster   string   // empty while in none
	Addresses []string // of the founders, as configured
	Founders  []string // disks that formed the cluster
	Follows   []string // the clusters from which it has its state, the first one first
	Members   []Member // of the latest configuration that it knows
	Joins     bool     // it belongs to the cluster, and has never been a member
	Leads     bool
	Led       bool // it knows a leader
	Term      uint64
	Callers   []string // addresses from which servers greeted lately, and at which the sender does not know them
	Process   uint64   // random, so that a node knows itself, also by another address
	Caller    string   // where the greeting came from: a founder's address, or only a host
	Standby   bool     // the sender leads, and has no vote to give to the member that asked
	Uses      Level    // the highest that its cluster uses, as far as it knows

	// SameMembers means that the sender's members match Probe.Digest. They are not transmitted, and the
	// receiver fills Members with its own.
	SameMembers bool
	Settings    *Settings         // nil from a version that sends none of these four fields
	Warnings    []cluster.Warning // the sender's own
	Outages     []Outage          // from a leader only
}

// HandleProbe responds to another node's probe. It does not trust the probe's content: a forged claim that a member has
// moved would stop the real member. Only a response from an address counts. If the probe announces a later incarnation,
// HandleProbe therefore probes the sender back before it responds. The members must know of that start, in case the
// sender's data directory is later rolled back to an older copy (G5).
func (m *Membership) Greet(probe Probe) Greeting {
	id, from, cluster, members, settings := m.ids.identity(), probe.From, probe.Cluster, m.Members(), m.settings()
	g := Greeting{
		From: m.describe(), Cluster: id.Cluster, Addresses: m.cfg.Cluster.Founders(), Founders: id.Founders, Follows: id.Follows, Members: members,
		Joins: id.Cluster != "" && !id.Member, Process: m.processID, Uses: id.Uses, Settings: &settings, Warnings: m.ownWarnings(),
	}
	if r := m.currentReplica(); r != nil {
		g.Leads, g.Led, g.Term = r.Serves(), r.Leader() != "", r.Stats().Term
		member, _ := r.Members().Has(from.Disk)
		g.Standby = g.Leads && member && m.isConverged()
	}
	if id.Cluster == "" {
		m.noticeFounder(probe)
	}
	if cluster == "" { // a later process of a member may be elsewhere
		m.mu.Lock()
		defer m.mu.Unlock()
		g.Caller = m.founderAddresses[from.Disk]
		return g
	}
	if cluster != id.Cluster {
		return g
	}
	if from.Address != "" && from.Incarnation > id.Servers[from.Disk].Incarnation {
		m.probeBack(from.Address)
	}
	if probe.Digest == digestMembers(members) {
		g.Members, g.SameMembers = nil, true
	}
	i := slices.IndexFunc(members, func(s Member) bool { return s.Disk == from.Disk })
	if g.Leads && i >= 0 && !members[i].Voter {
		g.Outages = m.outages(members)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	g.Callers = recentAddresses(m.callers)
	if i < 0 || members[i].Address != from.Address {
		rememberAddress(m.callers, from.Address)
	} else {
		delete(m.callers, from.Address) // or all standbys would greet a new one
	}
	if !from.Leaving {
		delete(m.doubtful, from.Address)
	}
	m.changeDue = m.changeDue || from.Leaving || i < 0 || !members[i].Voter && !m.converged
	if g.Leads {
		m.wakeIfDue()
	}
	return g
}

// probeBack learns which server of this cluster is at address. The probe names no cluster, because the receiver would
// otherwise probe back in turn.
func (m *Membership) probeBack(address string) {
	ctx, cancel := context.WithTimeout(context.Background(), m.extendTimeout(probeTimeout)/2)
	defer cancel()
	if g, err := m.cfg.Calls.Hello(ctx, address, Probe{}); err == nil && g.Cluster == m.Cluster() {
		m.recordResponse(g.From.Disk)
		m.learn(selfReport(g, address))
	}
}

// recordResponse records that a server has just responded.
func (m *Membership) recordResponse(serverID string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastHeard[serverID] = time.Now()
}

// Leaderless reports whether other members or founders responded in the last round of probes, and none of them
// serves as leader or follows one.
func (m *Membership) Leaderless() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leaderless
}

func (m *Membership) isConverged() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.converged
}

// learn takes over what members say of themselves, and what others say of them.
func (m *Membership) learn(servers ...serverReport) {
	members := map[string]bool{}
	for _, s := range m.Members() {
		members[s.Disk] = true
	}
	if len(members) > 0 { // else this server has still to join
		servers = slices.DeleteFunc(servers, func(s serverReport) bool { return !members[s.Disk] })
	}
	for i, s := range servers {
		if known := m.Node(s.Disk); known != "" && known != s.Node && m.certified() {
			servers[i].Node = known
		}
	}
	m.mu.Lock()
	for _, s := range servers {
		m.committed[s.Disk] = max(m.committed[s.Disk], s.Committed)
		if s.firstHand {
			m.problems[s.Disk] = s.Problem
		}
	}
	m.mu.Unlock()
	m.logRetryable("store member addresses", m.ids.learn(servers...))
}

// selfReport returns the description that the sender of resp, which responded at addr, gives of itself.
func selfReport(g Greeting, addr string) serverReport {
	g.From.Address = cmp.Or(g.From.Address, addr)
	return serverReport{Server: g.From, firstHand: true}
}

// recordAuthResult records whether err, the result of a probe to addr, is an authentication failure.
func (m *Membership) recordAuthResult(addr string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if why, ok := errors.AsType[*secure.DeniedError](err); ok {
		m.authFailures[addr] = why.Reason
	} else {
		delete(m.authFailures, addr)
	}
}
