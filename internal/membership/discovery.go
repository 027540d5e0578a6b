package membership

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

const (
	callerRetention = 10 * time.Second // how long an address that was learned from a probe is probed in turn
	maxCallers      = 64               // limits the number of such addresses, because any peer can supply them
)

// discovery probes the other nodes. It decides which addresses to probe, passes the servers' reports to the roster, and
// keeps the rest of the responses. It is safe for concurrent use, except for the rounds (probeAll, probeAllUntil),
// which only ResolveCluster and Run may start.
type discovery struct {
	cfg    *Config
	ids    *identityStore
	local  *localNode
	roster *roster
	wait   *waitStatus

	// Only rounds use these fields, so they need no lock.
	lookupThrottle throttle
	pendingLookup  chan lookupResult // receives the result of the registry lookup in flight; nil if there is none

	mu                    sync.Mutex
	lastRound             roundSummary
	callers               addressSet              // unknown addresses from which servers of this cluster sent probes
	hints                 addressSet              // such addresses and those of unknown voters, from other members
	warnings              map[string]peerWarnings // by server ID, from the server's last response
	standby               bool                    // a leader has confirmed that this server needs no vote
	leaderReportsStandbys bool                    // the last leader that responded sends ProbeResponse.Outages
}

// peerWarnings are the warnings in another member's response.
type peerWarnings struct {
	warnings   []cluster.Warning
	receivedAt time.Time
}

func newDiscovery(cfg *Config, ids *identityStore, local *localNode, roster *roster, wait *waitStatus) *discovery {
	return &discovery{
		cfg: cfg, ids: ids, local: local, roster: roster, wait: wait,
		callers: addressSet{}, hints: addressSet{}, warnings: map[string]peerWarnings{},
	}
}

// probeTargets returns all addresses at which other nodes may be, in sorted order.
func (d *discovery) probeTargets() []string { return d.probeTargetsExcept(nil) }

// probeTargetsExcept is probeTargets without the addresses of skipped, unless another server may be at one of them.
func (d *discovery) probeTargetsExcept(skipped []Member) []string {
	targets := map[string]bool{}
	for _, s := range d.ids.identity().Servers {
		targets[s.Address] = true
	}
	listed, own := d.local.knownAddresses()
	for _, addr := range listed {
		targets[addr] = true
	}
	for _, s := range skipped {
		delete(targets, s.Address)
	}
	// A server that restarts at a new address waits until it is probed there.
	d.mu.Lock()
	learned := slices.Concat(d.callers.recent(), d.hints.recent())
	d.mu.Unlock()
	for _, addr := range slices.Concat(d.cfg.Cluster.Founders(), learned) {
		targets[addr] = true
	}
	delete(targets, "")
	delete(targets, own)
	return slices.Sorted(maps.Keys(targets))
}

// recordCaller records a probe from a server of this cluster, and returns the recent callers before this one.
// atKnownAddress means that the sender is a member, and that the roster has the address which it reports.
func (d *discovery) recordCaller(from Server, atKnownAddress bool) (callers []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	callers = d.callers.recent()
	if atKnownAddress {
		delete(d.callers, from.Address) // otherwise all standbys would probe a new standby
	} else {
		d.callers.add(from.Address)
	}
	if !from.Leaving {
		delete(d.lastRound.doubtful, from.Address)
	}
	return callers
}

// probeBack learns which server of this cluster is at address. The probe names no cluster, because the receiver would
// otherwise probe back in turn.
func (d *discovery) probeBack(address string) {
	ctx, cancel := context.WithTimeout(context.Background(), d.cfg.extendTimeout(probeTimeout)/2)
	defer cancel()
	if resp, err := d.cfg.Calls.Hello(ctx, address, Probe{}); err == nil && resp.Cluster == d.ids.clusterID() {
		d.roster.recordResponse(resp.From.ID)
		d.roster.learn(selfReport(resp, address))
	}
}

// learnFromResponses records the responses to a probe that named clusterID and the digest of members.
func (d *discovery) learnFromResponses(clusterID string, members []Member, responses map[string]ProbeResponse) {
	isMember := map[string]bool{}
	for _, s := range members {
		isMember[s.ID] = true
	}
	var reports []serverReport
	for addr, resp := range responses {
		d.local.recordSeenAddress(addr, resp.SeenAddress)
		if resp.Cluster == "" && isMember[resp.From.ID] { // a founder that has yet to learn of the cluster
			d.roster.recordResponse(resp.From.ID)
		}
		if resp.Cluster != clusterID || clusterID == "" {
			continue
		}
		d.roster.recordResponse(resp.From.ID)
		reports = append(reports, selfReport(resp, addr))
		var unknownVoters []string
		if !resp.SameMembers {
			for _, s := range resp.Members {
				reports = append(reports, serverReport{Server: s.Server})
				if s.Voter && !isMember[s.ID] { // this server's log is behind, and that voter may be the leader
					unknownVoters = append(unknownVoters, s.Address)
				}
			}
		}
		d.recordPeerState(resp, unknownVoters)
	}
	d.roster.learn(reports...)
}

// recordPeerState keeps the parts of resp that the roster does not store, and the addresses of unknown voters.
func (d *discovery) recordPeerState(resp ProbeResponse, unknownVoters []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.standby = d.standby || resp.Standby
	d.warnings[resp.From.ID] = peerWarnings{resp.Warnings, time.Now()}
	if resp.IsLeader {
		d.leaderReportsStandbys = resp.Settings != nil
	}
	for _, addr := range slices.Concat(resp.Callers, unknownVoters) {
		d.hints.add(addr)
	}
}

// findServerID implements Membership.FindServerID.
func (d *discovery) findServerID(ctx context.Context, node string) string {
	isNode := func(s Member) bool { return s.Node == node }
	members := d.roster.members()
	if node != "" && !slices.ContainsFunc(members, isNode) {
		for _, resp := range d.probe(ctx, d.probeTargets()) {
			if resp.Cluster == d.ids.clusterID() {
				members = append(members, resp.Members...)
			}
		}
	}
	if i := slices.IndexFunc(members, isNode); i >= 0 {
		return members[i].ID
	}
	return node
}

func (d *discovery) isStandby() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.standby
}

func (d *discovery) isLeaderless() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastRound.leaderless
}

// founderAddress returns the founder's address at which a server responded in the last round, if it did.
func (d *discovery) founderAddress(serverID string) (addr string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	addr, ok = d.lastRound.founderAddresses[serverID]
	return addr, ok
}

// leaderResponded reports whether the leader of a cluster responded in the last round.
func (d *discovery) leaderResponded(clusterID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastRound.ledClusters[clusterID]
}

// levelUsedBy returns the highest format level that the servers of a cluster reported in the last round.
func (d *discovery) levelUsedBy(clusterID string) Level {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastRound.levelsInUse[clusterID]
}

// doubtfulAddresses returns a copy of roundSummary.doubtful.
func (d *discovery) doubtfulAddresses() map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.lastRound.doubtful)
}

// recentWarnings returns the warnings that other members reported within warningRetention, in no particular order.
func (d *discovery) recentWarnings() (all []cluster.Warning) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, peer := range d.warnings {
		if time.Since(peer.receivedAt) < warningRetention {
			all = append(all, peer.warnings...)
		}
	}
	return all
}

func (d *discovery) dropExpiredWarnings() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.warnings, func(_ string, w peerWarnings) bool { return time.Since(w.receivedAt) >= warningRetention })
}

// addressSet holds up to maxCallers addresses, each with the time at which it was last added.
type addressSet map[string]time.Time

// add adds or refreshes addr. If the set is full, it evicts an arbitrary entry.
func (set addressSet) add(addr string) {
	if addr == "" {
		return
	}
	if _, known := set[addr]; !known && len(set) >= maxCallers {
		for old := range set {
			delete(set, old)
			break
		}
	}
	set[addr] = time.Now()
}

// recent drops the addresses that are older than callerRetention, and returns the rest in sorted order.
func (set addressSet) recent() []string {
	maps.DeleteFunc(set, func(_ string, added time.Time) bool { return time.Since(added) > callerRetention })
	return slices.Sorted(maps.Keys(set))
}
