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
	learnedAddressTTL   = 10 * time.Second // how long an address that was learned from a probe remains a probe target
	maxLearnedAddresses = 64               // limits the learned addresses in each set, because any peer can supply them
)

// discovery probes the other nodes. It decides which addresses to probe, passes the servers' reports to the roster, and
// keeps the rest of the responses. It is safe for concurrent use, except for the rounds (probeAll, probeAllUntil),
// which only ResolveCluster and Run may start.
type discovery struct {
	cfg        *Config
	ids        *identityStore
	local      *localNode
	roster     *roster
	waitStatus *waitStatus
	line       *tokenLine

	// Only rounds use these fields, so they need no lock.
	lookupThrottle throttle
	pendingLookup  chan lookupResult // receives the result of the registry lookup in flight; nil if there is none

	mu                 sync.Mutex
	lastRound          roundSummary
	senderAddresses    addressSet              // unknown addresses from which servers of this cluster sent probes
	hintedAddresses    addressSet              // other members' unknown senders, and the addresses of unknown voters
	warnings           map[string]peerWarnings // by server ID, from the server's last response
	standbyConfirmed   bool                    // a leader has confirmed that this server needs no vote
	leaderHasResponded bool                    // so this server has heard the outages of the standbys
}

// peerWarnings are the warnings in another member's response.
type peerWarnings struct {
	warnings   []cluster.Warning
	clock      uint64 // ProbeResponse.Clock
	receivedAt time.Time
}

func newDiscovery(cfg *Config, ids *identityStore, local *localNode, roster *roster, wait *waitStatus) *discovery {
	return &discovery{
		cfg: cfg, ids: ids, local: local, roster: roster, waitStatus: wait, line: &tokenLine{cfg: cfg, ids: ids},
		senderAddresses: addressSet{}, hintedAddresses: addressSet{}, warnings: map[string]peerWarnings{},
	}
}

// probeTargets returns all addresses at which other nodes may be, in sorted order.
func (d *discovery) probeTargets() []string { return d.probeTargetsExcept(nil) }

// probeTargetsExcept is like probeTargets, but leaves out the addresses of the skipped members. It keeps such an
// address if another server may be there.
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
	// A server that restarts at a new address waits until it is probed there, so learned addresses are never skipped.
	d.mu.Lock()
	learned := slices.Concat(d.senderAddresses.recent(), d.hintedAddresses.recent())
	d.mu.Unlock()
	for _, addr := range slices.Concat(d.cfg.Cluster.Founders(), learned) {
		targets[addr] = true
	}
	delete(targets, "")
	delete(targets, own)
	return slices.Sorted(maps.Keys(targets))
}

// recordProbeSender records that the server from, which is in this cluster, sent a probe. It returns the unknown
// addresses of earlier recent senders. atKnownAddress means that the sender is a member, and that it reports the
// address which the roster already has.
func (d *discovery) recordProbeSender(from Server, atKnownAddress bool) (callers []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	callers = d.senderAddresses.recent()
	if atKnownAddress {
		delete(d.senderAddresses, from.Address) // otherwise all standbys would probe a new standby
	} else {
		d.senderAddresses.add(from.Address)
	}
	if !from.Leaving {
		delete(d.lastRound.unlikelyToRespond, from.Address)
	}
	return callers
}

// probeBack probes the address from which a probe came, to learn which server of this cluster is there. Its own probe
// names no cluster, because the receiver would otherwise probe back in turn.
func (d *discovery) probeBack(address string) {
	ctx, cancel := context.WithTimeout(context.Background(), d.cfg.extendTimeout(probeTimeout)/2)
	defer cancel()
	if resp, err := d.cfg.Calls.Hello(ctx, address, Probe{}); err == nil && resp.Cluster == d.ids.clusterID() {
		d.roster.recordResponse(resp.From.ID)
		d.roster.learn(selfReport(resp, address))
	}
}

// learnFromResponses updates the roster and this node's address from the responses to a probe. clusterID and members
// are the cluster and the member list that the probe described.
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
		d.line.learn(resp)
	}
	d.roster.learn(reports...)
}

// recordPeerState stores the parts of resp that the roster does not keep, and adds unknownVoters to the addresses to
// probe.
func (d *discovery) recordPeerState(resp ProbeResponse, unknownVoters []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.standbyConfirmed = d.standbyConfirmed || resp.Standby
	d.warnings[resp.From.ID] = peerWarnings{resp.Warnings, resp.Clock, time.Now()}
	d.leaderHasResponded = d.leaderHasResponded || resp.IsLeader
	for _, addr := range slices.Concat(resp.Callers, unknownVoters) {
		d.hintedAddresses.add(addr)
	}
}

func (d *discovery) isStandby() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.standbyConfirmed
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
	return d.lastRound.clustersWithLeader[clusterID]
}

// levelUsedBy returns the highest format level that the servers of a cluster reported in the last round.
func (d *discovery) levelUsedBy(clusterID string) Level {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastRound.levelsInUse[clusterID]
}

// addressesUnlikelyToRespond returns a copy of the last round's roundSummary.unlikelyToRespond.
func (d *discovery) addressesUnlikelyToRespond() map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.lastRound.unlikelyToRespond)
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

// addressSet holds up to maxLearnedAddresses addresses, each with the time at which it was last added.
type addressSet map[string]time.Time

// add adds or refreshes addr. If the set is full, it evicts an arbitrary entry.
func (set addressSet) add(addr string) {
	if addr == "" {
		return
	}
	if _, known := set[addr]; !known && len(set) >= maxLearnedAddresses {
		for old := range set {
			delete(set, old)
			break
		}
	}
	set[addr] = time.Now()
}

// recent drops the addresses that are older than learnedAddressTTL, and returns the rest in sorted order.
func (set addressSet) recent() []string {
	maps.DeleteFunc(set, func(_ string, added time.Time) bool { return time.Since(added) > learnedAddressTTL })
	return slices.Sorted(maps.Keys(set))
}
