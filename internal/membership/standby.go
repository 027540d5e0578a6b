package membership

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"time"
)

// Two rules keep the traffic of an idle cluster linear in its size, and that of a standby constant:
//
//   - A standby probes only the voters, and relies on the leader's report about the other standbys. Voters probe all
//     members, so every server that can become the leader, or is consulted about a copied directory, knows first-hand.
//   - A response lists the members only if they differ from the requester's.

// Outage describes a member that is not healthy, as the leader sees it.
type Outage struct {
	ServerID  string
	SilentFor time.Duration // 0 while it responds
	Problem   string
}

// digestMembers returns a hash of the stored fields of members, which is never 0. It omits the fields that change while
// the members stay the same, such as their log positions.
func digestMembers(members []Member) uint64 {
	h := fnv.New64a()
	var b []byte
	for _, s := range members {
		b = b[:0]
		for _, text := range [...]string{s.ID, s.Node, s.Address, s.Place, s.Machine, s.Zone} {
			b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
		}
		b = binary.AppendUvarint(binary.AppendUvarint(b, s.Incarnation), uint64(s.MaxFormatLevel))
		if s.Voter {
			b = append(b, 1)
		} else {
			b = append(b, 0)
		}
		h.Write(b)
	}
	return h.Sum64() | 1
}

// otherStandbys returns the standbys other than self, if self is a standby. It omits those at a voter's address, which
// a later pod may have taken over.
func otherStandbys(members []Member, self string) []Member {
	if !slices.ContainsFunc(members, func(s Member) bool { return s.ID == self && !s.Voter }) {
		return nil
	}
	hasVoter := map[string]bool{}
	for _, s := range members {
		hasVoter[s.Address] = hasVoter[s.Address] || s.Voter
	}
	return slices.DeleteFunc(slices.Clone(members), func(s Member) bool {
		return s.Voter || s.ID == self || s.Address != "" && hasVoter[s.Address]
	})
}

// skippedStandbys returns the members that the next round does not probe. There are none under a leader whose version
// does not report on standbys. There are also none once an election should have finished: a standby may then be a voter
// that this server does not know of, or may know that the cluster is lost.
func (d *discovery) skippedStandbys() []Member {
	r := d.local.currentReplica()
	d.mu.Lock()
	reported := d.leaderReportsStandbys
	d.mu.Unlock()
	if r == nil || !reported || r.Leader() == "" && d.local.timeWithoutLeader() >= electionTime {
		return nil
	}
	return otherStandbys(d.roster.members(), d.ids.serverID())
}

// outages returns the standbys among members that are silent or have a problem.
func (ro *roster) outages(members []Member) (all []Outage) {
	for _, s := range members {
		if s.Voter { // standbys probe the voters themselves
			continue
		}
		if o := (Outage{s.ID, ro.silentFor(s.ID), ro.problem(s.ID)}); o.SilentFor > 0 || o.Problem != "" {
			all = append(all, o)
		}
	}
	return all
}

// learnFromLeader treats the leader's report about the skipped standbys as their own responses.
func (d *discovery) learnFromLeader(skipped []Member, responses map[string]ProbeResponse) {
	if len(skipped) == 0 {
		return
	}
	var leader ProbeResponse
	for _, resp := range responses {
		if resp.IsLeader && resp.Cluster == d.ids.clusterID() && resp.Settings != nil && resp.Term >= leader.Term {
			leader = resp
		}
	}
	unprobed := unresponsive(skipped, d.ids.serverID(), responses)
	if !leader.SameMembers {
		var reports []serverReport
		for _, s := range leader.Members {
			if hasMember(unprobed, s.ID) {
				reports = append(reports, serverReport{Server: s.Server, firstHand: true})
			}
		}
		d.roster.learn(reports...)
	}
	d.roster.recordUnprobed(unprobed, leader)
}
