package membership

import (
	"context"
	"slices"
	"time"
)

// enoughFunc reports whether a round has the responses that it needs. pending holds the addresses
// that have neither responded nor failed.
//
// The address of a deleted pod drops packets, so during a rollout every round that waits for all
// addresses takes greetTimeout, and a new replica needs several rounds.
type enoughFunc func(answers map[string]Greeting, pending map[string]bool) bool

// leaderOf returns an enoughFunc that needs only the leader of cluster.
func leaderOf(cluster string) enoughFunc {
	return func(answers map[string]Greeting, _ map[string]bool) bool {
		for _, g := range answers {
			if g.Leads && g.Cluster == cluster {
				return true
			}
		}
		return false
	}
}

// allExpected returns the enoughFunc of a leader. It needs every voter, and every other address
// that is not in doubtful.
func allExpected(voters []Member, doubtful map[string]bool) enoughFunc {
	return func(_ map[string]Greeting, pending map[string]bool) bool {
		for addr := range pending {
			if !doubtful[addr] || slices.ContainsFunc(voters, func(s Member) bool { return s.Address == addr }) {
				return false
			}
		}
		return true
	}
}

// round greets everybody who may be there.
func (m *Membership) round(ctx context.Context) map[string]Greeting { return m.roundUntil(ctx, nil) }

// roundUntil is a round that ends briefWait after enough holds. With nil it waits for all addresses.
func (m *Membership) roundUntil(ctx context.Context, enough enoughFunc) map[string]Greeting {
	m.locate(ctx)
	began := time.Now()
	skipped := m.skipped()
	addresses := m.addressesWithout(skipped)
	answers, complete := m.greetUntil(ctx, addresses, enough)
	m.learnFromLeader(skipped, answers)
	if len(answers) > 0 || m.cfg.Cluster.Registry() != nil {
		m.guessAddress()
	}
	led, reached, used := map[string]bool{}, map[string]string{}, levels{}
	witness, leader := false, false
	for addr, g := range answers {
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
		g, answered := answers[addr]
		doubtful[addr] = !answered || g.From.Leaving
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reached, m.clusters, m.used, m.doubtful = reached, led, used, doubtful
	m.leaderless = witness && !leader
	if complete {
		m.asked = began
	}
	return answers
}

// greet says hello at all these addresses, and returns the answers by
// address. From members of the same cluster it learns where the others are, and from
// its own answer and from everybody's where it is itself.
func (m *Membership) greet(ctx context.Context, addresses []string) map[string]Greeting {
	answers, _ := m.greetUntil(ctx, addresses, nil)
	return answers
}

// greetUntil is greet with the early end of roundUntil. complete is false if it ended early.
func (m *Membership) greetUntil(ctx context.Context, addresses []string, enough enoughFunc) (answers map[string]Greeting, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, m.stretch(greetTimeout))
	defer cancel()
	type response struct {
		Greeting
		addr string
		err  error
	}
	responses, pending := make(chan response), map[string]bool{}
	probe := Probe{From: m.me(), Cluster: m.Cluster()}
	var members []Member
	if m.part() != nil { // until then checkCopy needs Server.Committed, which the digest does not cover
		members = m.Members()
		probe.Digest = digestOf(members)
	}
	for i, addr := range addresses {
		pending[addr] = true
		go func() { // the loop below waits for it
			time.Sleep(time.Duration(i+1-greetAtOnce) * greetGap)
			g, err := m.cfg.Calls.Hello(ctx, addr, probe)
			responses <- response{g, addr, err}
		}()
	}
	answers, complete = map[string]Greeting{}, true
	var grace <-chan time.Time
	for left := len(addresses); left > 0; {
		if grace == nil && enough != nil && enough(answers, pending) {
			grace = time.After(m.stretch(briefWait))
		}
		select {
		case <-grace:
			complete = false
			cancel()
		case r := <-responses:
			left--
			delete(pending, r.addr)
			if complete {
				m.isDenied(r.addr, r.err)
			}
			switch {
			case r.err != nil:
				m.log.Debug("send discovery probe", "addr", r.addr, "err", r.err)
			case r.Process == m.process:
				m.isAt(r.addr)
			default:
				if r.SameMembers {
					r.Members = members
				}
				answers[r.addr] = r.Greeting
			}
		}
	}
	m.absorb(probe.Cluster, members, answers)
	return answers, complete
}

// absorb learns from the responses to greetings that named cluster and members.
func (m *Membership) absorb(cluster string, members []Member, answers map[string]Greeting) {
	listed := map[string]bool{}
	for _, s := range members {
		listed[s.Disk] = true
	}
	var known []report
	for addr, g := range answers {
		m.isSeenAt(addr, g.Caller)
		if g.Cluster == "" && listed[g.From.Disk] { // a founder that has yet to learn of the cluster
			m.hear(g.From.Disk)
		}
		if g.Cluster != cluster || cluster == "" {
			continue
		}
		m.mu.Lock()
		m.standby = m.standby || g.Standby
		m.heard[g.From.Disk] = time.Now()
		m.warned[g.From.Disk] = heardWarnings{g.Warnings, time.Now()}
		if g.Leads {
			m.summarized = g.Settings != nil
		}
		for _, addr := range g.Callers {
			note(m.hints, addr)
		}
		known = append(known, ownWord(g, addr))
		if !g.SameMembers {
			for _, s := range g.Members {
				known = append(known, report{Server: s.Server})
				if s.Voter && !listed[s.Disk] { // this server's log is behind, and that voter may lead
					note(m.hints, s.Address)
				}
			}
		}
		m.mu.Unlock()
	}
	m.learn(known...)
}
