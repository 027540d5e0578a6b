package membership

import (
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

const (
	probeTimeout  = time.Second           // bounds a round of probes
	stragglerWait = 50 * time.Millisecond // extra wait for slow responses once a round has all that it needs

	// A round sends probeBurst probes at once, and then one per probeGap. Opening a hundred connections at once would
	// delay renewals.
	probeBurst = 16
	probeGap   = time.Millisecond
)

// roundDoneFunc reports whether a round of probes has the responses that it needs, and may end early. pending holds the
// addresses that have neither responded nor failed.
//
// Ending early matters during a rollout. The address of a deleted pod drops packets, so a round that waits for all
// addresses takes probeTimeout, and a new replica needs several rounds.
type roundDoneFunc func(responses map[string]ProbeResponse, pending map[string]bool) bool

// untilLeaderResponds returns a roundDoneFunc that ends a round once the leader of the cluster has responded.
func untilLeaderResponds(clusterID string) roundDoneFunc {
	return func(responses map[string]ProbeResponse, _ map[string]bool) bool {
		for _, resp := range responses {
			if resp.IsLeader && resp.Cluster == clusterID {
				return true
			}
		}
		return false
	}
}

// untilExpectedRespond returns the roundDoneFunc that a leader uses. It waits for every voter, and for every other
// address that is not marked in doubtful.
func untilExpectedRespond(voters []Member, doubtful map[string]bool) roundDoneFunc {
	return func(_ map[string]ProbeResponse, pending map[string]bool) bool {
		for addr := range pending {
			if !doubtful[addr] || slices.ContainsFunc(voters, func(s Member) bool { return s.Address == addr }) {
				return false
			}
		}
		return true
	}
}

// roundSummary holds the conclusions from one round of probes.
type roundSummary struct {
	founderAddresses   map[string]string // by server ID, the founder's address at which the server responded
	clustersWithLeader map[string]bool   // the IDs of the clusters whose leader responded
	levelsInUse        map[string]Level  // by cluster ID, the highest format level reported
	unlikelyToRespond  map[string]bool   // addresses that were silent or leaving, and have sent no probe since
	leaderless         bool              // see Membership.Leaderless
}

// summarizeRound evaluates the responses to a round that probed addresses.
func summarizeRound(c cluster.Cluster, addresses []string, responses map[string]ProbeResponse) roundSummary {
	summary := roundSummary{
		founderAddresses: map[string]string{}, clustersWithLeader: map[string]bool{},
		levelsInUse: map[string]Level{}, unlikelyToRespond: map[string]bool{},
	}
	hasWitness, hasLeader := false, false
	for addr, resp := range responses {
		summary.levelsInUse[resp.Cluster] = max(summary.levelsInUse[resp.Cluster], resp.FormatLevel)
		// New replicas that reach only each other know nothing about the cluster in their record.
		hasWitness = hasWitness || c.Registry() == nil || (resp.Cluster != "" && !resp.Joining)
		// A sole member that knows a leader but does not serve may be waiting for the grants of a lost cluster.
		hasLeader = hasLeader || resp.IsLeader || (resp.KnowsLeader && len(resp.Members) > 1)
		if resp.IsLeader {
			summary.clustersWithLeader[resp.Cluster] = true
		}
		if slices.Contains(c.Founders(), addr) {
			summary.founderAddresses[resp.From.ID] = addr
		}
	}
	for _, addr := range addresses {
		resp, ok := responses[addr]
		summary.unlikelyToRespond[addr] = !ok || resp.From.Leaving
	}
	summary.leaderless = hasWitness && !hasLeader
	return summary
}

// probeAll runs a round: it probes every address at which a node may be, and returns the responses by address.
func (d *discovery) probeAll(ctx context.Context) map[string]ProbeResponse {
	return d.probeAllUntil(ctx, nil)
}

// probeAllUntil is like probeAll, but ends the round stragglerWait after enough first returns true. If enough is nil,
// it waits for all addresses.
func (d *discovery) probeAllUntil(ctx context.Context, enough roundDoneFunc) map[string]ProbeResponse {
	d.lookUpReplicas(ctx)
	began := time.Now()
	skipped := d.skippedStandbys()
	addresses := d.probeTargetsExcept(skipped)
	d.waitStatus.forgetAllExcept(addresses)
	responses, complete := d.probeUntil(ctx, addresses, enough)
	d.learnFromLeader(skipped, responses)
	if len(responses) > 0 || d.cfg.hasRegistry() {
		d.local.guessAddress()
	}
	if complete {
		d.roster.recordFullRound(began)
	}
	summary := summarizeRound(d.cfg.Cluster, addresses, responses)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastRound = summary
	return responses
}

// lookUpReplicas queries the registry, if there is one, for the addresses of the replicas and the location of this
// node. It waits for the registry at most as long as for a peer. A result that arrives later is used in a later round.
func (d *discovery) lookUpReplicas(ctx context.Context) {
	if !d.cfg.hasRegistry() {
		return
	}
	if d.pendingLookup == nil {
		if !d.lookupThrottle.allow() {
			return
		}
		result := make(chan lookupResult, 1)
		d.pendingLookup = result
		go func() { result <- d.local.queryRegistry(ctx) }() // ends with ctx
	}
	wait := probeTimeout
	if r := d.local.currentReplica(); r != nil && r.Leader() != "" {
		// The leader changes voters between rounds, so a long round would delay the replacement of a voter.
		wait = stragglerWait
	}
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	select {
	case result := <-d.pendingLookup:
		d.pendingLookup = nil
		d.local.recordLookup(result)
	case <-timeout.C:
	}
}

// probe probes addresses, and returns the responses of other processes by address. It learns the members' addresses
// from responses of the same cluster, and this node's own address from any response.
func (d *discovery) probe(ctx context.Context, addresses []string) map[string]ProbeResponse {
	responses, _ := d.probeUntil(ctx, addresses, nil)
	return responses
}

// probeUntil is like probe, but stops waiting stragglerWait after enough first returns true. complete is false if it
// stopped early.
func (d *discovery) probeUntil(
	ctx context.Context, addresses []string, enough roundDoneFunc,
) (responses map[string]ProbeResponse, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.extendTimeout(probeTimeout))
	defer cancel()
	type probeResult struct {
		resp ProbeResponse
		addr string
		err  error
	}
	results, pending := make(chan probeResult), map[string]bool{}
	probe := Probe{From: d.local.describe(), Cluster: d.ids.clusterID()}
	var members []Member
	if d.local.currentReplica() != nil { // before Raft runs, checkDirectoryNotCopied needs Server.Committed, which the digest omits
		members = d.roster.members()
		probe.Digest = digestMembers(members)
	}
	for i, addr := range addresses {
		pending[addr] = true
		go func() { // the loop below receives the result of each goroutine
			time.Sleep(time.Duration(i+1-probeBurst) * probeGap)
			resp, err := d.cfg.Calls.Hello(ctx, addr, probe)
			results <- probeResult{resp, addr, err}
		}()
	}
	responses, complete = map[string]ProbeResponse{}, true
	var grace <-chan time.Time
	for remaining := len(addresses); remaining > 0; {
		if grace == nil && enough != nil && enough(responses, pending) {
			grace = time.After(d.cfg.extendTimeout(stragglerWait))
		}
		select {
		case <-grace:
			complete = false
			cancel()
		case result := <-results:
			remaining--
			delete(pending, result.addr)
			if complete {
				d.waitStatus.recordProbeResult(result.addr, result.err)
			}
			switch {
			case result.err != nil:
				d.cfg.Logger.Debug("send discovery probe", "addr", result.addr, "err", result.err)
			case result.resp.ProcessID == d.local.processID:
				d.local.recordOwnAddress(result.addr)
			default:
				if result.resp.SameMembers {
					result.resp.Members = members
				}
				if r := d.local.currentReplica(); r != nil {
					own := r.Stats().Committed
					result.resp.behind = own - min(own, result.resp.From.Committed)
				}
				responses[result.addr] = result.resp
			}
		}
	}
	d.learnFromResponses(probe.Cluster, members, responses)
	return responses, complete
}
