package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/replica"
)

// electionTime is longer than an election takes when a majority is up.
const electionTime = 3 * time.Second

// explainOutage keeps StallReason and the log up to date while a member knows no leader.
func (m *Membership) explainOutage(ctx context.Context, r *replica.Replica, responses map[string]Greeting) {
	if r.Leader() != "" || m.timeWithoutLeader() < electionTime {
		return
	}
	voters := m.voters()
	if absent := m.unresponsive(voters, responses); 2*len(absent) >= len(voters) && len(absent) > 0 {
		m.waitFor(m.explainNoMajority(ctx, absent))
	} else {
		m.waitFor("")
	}
}

// unresponsive returns the members other than self that sent none of responses.
func (m *Membership) unresponsive(servers []Member, responses map[string]Greeting) []Member {
	return slices.DeleteFunc(slices.Clone(servers), func(s Member) bool { return m.responded(s.Disk, responses) })
}

func (m *Membership) responded(serverID string, responses map[string]Greeting) bool {
	for _, g := range responses {
		if g.From.Disk == serverID {
			return true
		}
	}
	return serverID == m.Self()
}

// explainNoMajority says which voters a server waits for, and how an operator can end the wait.
func (m *Membership) explainNoMajority(ctx context.Context, absent []Member) string {
	var places []string
	for _, s := range absent {
		places = append(places, s.Place)
	}
	return "no majority of the voters is reachable, waiting for " + describeMembers(absent) + ": " + m.advice(ctx, places)
}

// advice returns what an operator should do about the unresponsive voters at places. Only ResolveCluster and Run may
// call it.
func (m *Membership) advice(ctx context.Context, places []string) string {
	m.mu.Lock()
	denied := len(m.authFailures) > 0
	m.mu.Unlock()
	if denied { // they run; waitFor appends the reason
		return "check the credentials"
	}
	places = slices.DeleteFunc(places, func(place string) bool { return place == "" })
	const start = "start them, or restore the network path to them"
	switch registry := m.cfg.Cluster.Registry().(type) {
	case cluster.Adviser:
		if m.mayAsk(&m.adviceThrottle) {
			if advice, complete := collectAdvice(ctx, registry, places); complete || m.lastAdvice == "" {
				m.lastAdvice = advice
			}
		}
		if m.lastAdvice != "" {
			return m.lastAdvice
		}
	case cluster.Declarer:
		return fmt.Sprintf(`%s; only if their disks are permanently lost, run "raftlease cluster gone %s"`, start, strings.Join(places, " "))
	case nil:
		return start + `; only if their disks are permanently lost, see "raftlease cluster recover --help"`
	}
	return start
}

func collectAdvice(ctx context.Context, adviser cluster.Adviser, places []string) (advice string, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var all []string
	for _, place := range places {
		if one := adviser.Advise(ctx, place); one != "" && !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return strings.Join(all, "; "), ctx.Err() == nil
}

// StallReason explains what a member without a serving leader waits for. It returns "" if the reason is unknown.
func (m *Membership) Stalled() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reason
}
