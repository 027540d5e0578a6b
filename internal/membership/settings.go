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
	Voters int    // the maximum number of voters; 0 without a registry
	Rules  string // see Credentials.Rules
}

func (c *Config) settings() Settings {
	s := Settings{Rules: c.Credentials().Rules}
	if c.hasRegistry() {
		s.Voters = c.Voters
	}
	return s
}

// asResponse returns the fields of this node's own probe response that policyOf and compareSettings read.
func (c *Config) asResponse(self Server) ProbeResponse {
	settings := c.settings()
	return ProbeResponse{From: self, FounderAddresses: c.Cluster.Founders(), Settings: &settings}
}

// ownPolicy returns how this node is configured to choose the voters.
func (c *Config) ownPolicy(self Server) votes.Policy {
	policy := policyOf(c.asResponse(self))
	if c.Cluster.Alone() {
		policy.Voters = 1
	}
	return policy
}

// policyOf returns how the sender of resp is configured to choose the voters.
func policyOf(resp ProbeResponse) votes.Policy {
	switch {
	case len(resp.FounderAddresses) > 0:
		return votes.Policy{Founders: resp.FounderAddresses}
	case resp.Settings != nil:
		return votes.Policy{Registry: resp.Settings.Voters > 0, Voters: resp.Settings.Voters}
	}
	return votes.Policy{Registry: resp.From.Place != ""}
}

// votePolicy returns the policy that a leader configured with own has to follow, or false if it must not change the
// voters.
func votePolicy(own votes.Policy, voters []Member, responses map[string]ProbeResponse) (votes.Policy, bool) {
	byServerID := map[string]ProbeResponse{}
	for _, resp := range responses {
		byServerID[resp.From.ID] = resp
	}
	var others []votes.Policy
	for _, s := range voters {
		if resp, ok := byServerID[s.ID]; ok {
			others = append(others, policyOf(resp))
		}
	}
	return votes.Agreed(own, others, len(voters))
}

// findMismatch describes the first node of the cluster whose settings differ from own. A rolling change of the
// configuration causes a temporary mismatch.
func findMismatch(own ProbeResponse, clusterID string, responses map[string]ProbeResponse) error {
	for _, addr := range slices.Sorted(maps.Keys(responses)) {
		if resp := responses[addr]; resp.Cluster == clusterID {
			if err := compareSettings(own, resp); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareSettings describes the first setting in which two nodes differ. It returns nil if there is none.
func compareSettings(a, b ProbeResponse) error {
	mismatch := func(setting string, ofA, ofB any) error {
		return fmt.Errorf("node %q has %s %v, but node %q has %v", b.From.Node, setting, ofB, a.From.Node, ofA)
	}
	orNone := func(values ...string) string { return cmp.Or(strings.Join(values, ","), "none") }
	switch {
	case !slices.Equal(a.FounderAddresses, b.FounderAddresses):
		return mismatch("the founders", orNone(a.FounderAddresses...), orNone(b.FounderAddresses...))
	case a.Settings == nil || b.Settings == nil:
		return nil
	case a.Settings.Voters != b.Settings.Voters:
		return mismatch("the voter limit", a.Settings.Voters, b.Settings.Voters)
	case a.Settings.Rules != b.Settings.Rules:
		return mismatch("the access rules", orNone(a.Settings.Rules), orNone(b.Settings.Rules))
	}
	return nil
}
