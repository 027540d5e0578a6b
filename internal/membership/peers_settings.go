package membership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/membership/votes"
)

// Settings is the configuration that must be the same on all members, besides the founders.
type Settings struct {
	Voters int    // the maximum number of voters; 0 without a registry
	Rules  string // see Credentials.Rules
	Timing string // see Config.Timing; empty if the member does not report it
}

func (c *Config) settings() Settings {
	s := Settings{Rules: c.Credentials().Rules, Timing: c.Timing}
	if c.hasRegistry() {
		s.Voters = c.Voters
	}
	return s
}

// settingsAsResponse returns this node's settings as a partial probe response, so that policyOf and compareSettings can
// treat this node like a peer.
func (c *Config) settingsAsResponse(self Server) ProbeResponse {
	return ProbeResponse{From: self, FounderAddresses: c.Cluster.Founders(), Settings: c.settings()}
}

// ownPolicy returns this node's configured policy for choosing the voters.
func (c *Config) ownPolicy(self Server) votes.Policy {
	policy := policyOf(c.settingsAsResponse(self))
	if c.Cluster.Alone() {
		policy.Voters = 1
	}
	return policy
}

// policyOf returns the configured policy for choosing the voters of the node that sent resp.
func policyOf(resp ProbeResponse) votes.Policy {
	if len(resp.FounderAddresses) > 0 {
		return votes.Policy{Founders: resp.FounderAddresses}
	}
	return votes.Policy{Registry: resp.Settings.Voters > 0, Voters: resp.Settings.Voters}
}

// votePolicy returns the policy that the voters agree on, which the leader must follow. own is the leader's configured
// policy. It returns false if there is no agreement, and the leader must then not change the voters.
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

// findMismatch returns an error that describes the first node of the cluster whose settings differ from own, or nil if
// all match. A rolling change of the configuration causes a temporary mismatch.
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
	case a.Settings.Voters != b.Settings.Voters:
		return mismatch("the voter limit", a.Settings.Voters, b.Settings.Voters)
	case a.Settings.Rules != b.Settings.Rules:
		return mismatch("the access rules", orNone(a.Settings.Rules), orNone(b.Settings.Rules))
	case a.Settings.Timing != b.Settings.Timing:
		return mismatch("the timing", a.Settings.Timing, b.Settings.Timing)
	}
	return nil
}
