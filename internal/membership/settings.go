package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/votes"
)

// Settings is the configuration that must be the same on all members, besides the founders.
type Settings struct {
	Voters int    // 0 without a registry
	Rules  string // see Credentials
}

func (m *Membership) settings() Settings {
	s := Settings{Rules: m.cfg.Credentials().Rules}
	if m.cfg.Cluster.Registry() != nil {
		s.Voters = m.cfg.Voters
	}
	return s
}

// ownConfig returns the fields of this node's own greeting that policyOf and difference read.
func (m *Membership) ownConfig() Greeting {
	settings := m.settings()
	return Greeting{From: m.describe(), Addresses: m.cfg.Cluster.Founders(), Settings: &settings}
}

// policyOf returns how the sender of resp is configured to choose the voters.
func policyOf(g Greeting) votes.Policy {
	switch {
	case len(g.Addresses) > 0:
		return votes.Policy{Founders: g.Addresses}
	case g.Settings != nil:
		return votes.Policy{Registry: g.Settings.Voters > 0, Voters: g.Settings.Voters}
	}
	return votes.Policy{Registry: g.From.Place != ""}
}

// votePolicy returns the policy that a leader configured with own has to follow, or false if it must not change the
// voters.
func (m *Membership) votePolicy(responses map[string]Greeting) (votes.Policy, bool) {
	own, voters := policyOf(m.ownConfig()), m.voters()
	if m.cfg.Cluster.Alone() {
		own.Voters = 1
	}
	byDisk := map[string]Greeting{}
	for _, g := range responses {
		byDisk[g.From.Disk] = g
	}
	var others []votes.Policy
	for _, s := range voters {
		if g, answered := byDisk[s.Disk]; answered {
			others = append(others, policyOf(g))
		}
	}
	return votes.Agreed(own, others, len(voters))
}

// findMismatch describes the first node of the cluster whose settings differ from own. A rolling change of the
// configuration causes a temporary mismatch.
func (m *Membership) findMismatch(responses map[string]Greeting) error {
	own := m.ownConfig()
	for _, addr := range slices.Sorted(maps.Keys(responses)) {
		if g := responses[addr]; g.Cluster == m.Cluster() {
			if err := compareSettings(own, g); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareSettings describes the first setting in which two nodes differ. It returns nil if there is none.
func compareSettings(a, b Greeting) error {
	differ := func(what string, ofA, ofB any) error {
		return fmt.Errorf("node %q has %s %v, but node %q has %v", b.From.Node, what, ofB, a.From.Node, ofA)
	}
	switch {
	case !slices.Equal(a.Addresses, b.Addresses):
		return differ("the founders", cmp.Or(strings.Join(a.Addresses, ","), "none"), cmp.Or(strings.Join(b.Addresses, ","), "none"))
	case a.Settings == nil || b.Settings == nil:
		return nil
	case a.Settings.Voters != b.Settings.Voters:
		return differ("the voter limit", a.Settings.Voters, b.Settings.Voters)
	case a.Settings.Rules != b.Settings.Rules:
		return differ("the access rules", cmp.Or(a.Settings.Rules, "none"), cmp.Or(b.Settings.Rules, "none"))
	}
	return nil
}
