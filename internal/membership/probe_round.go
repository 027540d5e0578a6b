package membership

import (
	"context"
	"slices"
	"time"
)

// enoughFunc reports whether a round has the responses that it needs. pending holds the addresses that have neither
// responded nor failed.
//
// The address of a deleted pod drops packets, so during a rollout every round that waits for all addresses takes
// probeTimeout, and a new replica needs several rounds.
type enoughFunc func(responses map[string]Greeting, pending map[string]bool) bool

// untilLeaderOf returns an enoughFunc that needs only the response of a cluster's leader.
func untilLeaderOf(cluster string) enoughFunc {
	return func(responses map[string]Greeting, _ map[string]bool) bool {
		for _, g := range responses {
			if g.Leads && g.Cluster == cluster {
				return true
			}
		}
		return false
	}
}

// untilExpected returns the enoughFunc of a leader. It needs every voter, and every other address that is not doubtful.
func untilExpected(voters []Member, doubtful map[string]bool) enoughFunc {
	return func(_ map[string]Greeting, pending map[string]bool) bool {
		for addr := range pending {
			if !doubtful[addr] || slices.ContainsFunc(voters, func(s Member) bool { return s.Address == addr }) {
				return false
			}
		}
		return true
	}
}

// probeAll runs a round: it probes every address at which a node may be, and returns the responses by address.
func (m *Membership) probeAll(ctx context.Context) map[string]Greeting {
	return m.probeAllUntil(ctx, nil)
}

// probeAllUntil runs a round that ends stragglerWait after enough holds. If enough is nil, it waits for all addresses.
func (m *Membership) probeAllUntil(ctx context.Context, enough enoughFunc) map[string]Greeting {
	m.lookUpReplicas(ctx)
	began := time.Now()
	skipped := m.skippedStandbys()
	addresses := m.probeTargetsExcept(skipped)
	responses, complete := m.probeUntil(ctx, addresses, enough)
	m.learnFromLeader(skipped, responses)
	if len(responses) > 0 || m.cfg.Cluster.Registry() != nil {
		m.guessAddress()
	}
	led, reached, used := map[string]bool{}, map[string]string{}, formatLevels{}
	witness, leader := false, false
	for addr, g := range responses {
		used[g.Cluster] = max(used[g.Cluster], g.Uses)
		// New replicas that reach only each other know nothing about the cluster of their record.
		witness = witness || m.cfg.Cluster.Registry() == nil || g.Cluster != "" && !g.Joins
		leader = leader || g.Leads || g.Led && len(g.Members) > 1 // the only member may wait for the grants of a lost cluster
		if g.Leads {
			led[g.Cluster] = true
		}
		if slices.Contains(m.cfg.Cluster.Founders(), addr) {
			reached[g.From.Disk] = addr
		}
	}
	doubtful := map[string]bool{}
	for _, addr := range addresses {
		g, answered := responses[addr]
		doubtful[addr] = !answered || g.From.Leaving
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.founderAddresses, m.ledClusters, m.levelsInUse, m.doubtful = reached, led, used, doubtful
	m.leaderless = witness && !leader
	if complete {
		m.lastFullRound = began
	}
	return responses
}

// probe probes addresses, and returns the responses of other processes by address. It learns the members' addresses
// from responses of the same cluster, and this node's own address from any response.
func (m *Membership) probe(ctx context.Context, addresses []string) map[string]Greeting {
	responses, _ := m.probeUntil(ctx, addresses, nil)
	return responses
}

// probeUntil is probe with the early end of probeAllUntil. complete is false if it ended early.
func (m *Membership) probeUntil(ctx context.Context, addresses []string, enough enoughFunc) (responses map[string]Greeting, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, m.extendTimeout(probeTimeout))
	defer cancel()
	type response struct {
		Greeting
		addr string
		err  error
	}
	arrivals, pending := make(chan response), map[string]bool{}
	probe := Probe{From: m.describe(), Cluster: m.Cluster()}
	var members []Member
	if m.currentReplica() != nil { // until then checkCopy needs Server.Committed, which the digest does not cover
		members = m.Members()
		probe.Digest = digestMembers(members)
	}
	for i, addr := range addresses {
		pending[addr] = true
		go func() { // the loop below waits for it
			time.Sleep(time.Duration(i+1-probeBurst) * probeGap)
			g, err := m.cfg.Calls.Hello(ctx, addr, probe)
			arrivals <- response{g, addr, err}
		}()
	}
	responses, complete = map[string]Greeting{}, true
	var grace <-chan time.Time
	for left := len(addresses); left > 0; {
		if grace == nil && enough != nil && enough(responses, pending) {
			grace = time.After(m.extendTimeout(stragglerWait))
		}
		select {
		case <-grace:
			complete = false
			cancel()
		case r := <-arrivals:
			left--
			delete(pending, r.addr)
			if complete {
				m.recordAuthResult(r.addr, r.err)
			}
			switch {
			case r.err != nil:
				m.log.Debug("send discovery probe", "addr", r.addr, "err", r.err)
			case r.Process == m.processID:
				m.recordOwnAddress(r.addr)
			default:
				if r.SameMembers {
					r.Members = members
				}
				responses[r.addr] = r.Greeting
			}
		}
	}
	m.learnFromResponses(probe.Cluster, members, responses)
	return responses, complete
}

// learnFromResponses records the responses to a probe that named clusterID and the digest of members.
func (m *Membership) learnFromResponses(cluster string, members []Member, responses map[string]Greeting) {
	listed := map[string]bool{}
	for _, s := range members {
		listed[s.Disk] = true
	}
	var known []serverReport
	for addr, g := range responses {
		m.recordSeenAddress(addr, g.Caller)
		if g.Cluster == "" && listed[g.From.Disk] { // a founder that has yet to learn of the cluster
			m.recordResponse(g.From.Disk)
		}
		if g.Cluster != cluster || cluster == "" {
			continue
		}
		m.mu.Lock()
		m.standby = m.standby || g.Standby
		m.lastHeard[g.From.Disk] = time.Now()
		m.warnings[g.From.Disk] = peerWarnings{g.Warnings, time.Now()}
		if g.Leads {
			m.leaderReportsStandbys = g.Settings != nil
		}
		for _, addr := range g.Callers {
			rememberAddress(m.hints, addr)
		}
		known = append(known, selfReport(g, addr))
		if !g.SameMembers {
			for _, s := range g.Members {
				known = append(known, serverReport{Server: s.Server})
				if s.Voter && !listed[s.Disk] { // this server's log is behind, and that voter may lead
					rememberAddress(m.hints, s.Address)
				}
			}
		}
		m.mu.Unlock()
	}
	m.learn(known...)
}
