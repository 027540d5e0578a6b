package membership

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"time"
)

// Two rules keep the traffic of an idle cluster linear in its size, and the traffic of each standby constant.
//
// First, a standby probes only the voters, and relies on the leader's report about the other standbys. Voters probe all
// members, so every server that can become the leader, or is asked whether a directory is a copy, has first-hand
// information.
//
// Second, a probe response lists the members only if they differ from the requester's list.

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

// otherStandbys returns the standbys other than self, or nil if self is not a standby. It omits a standby that has the
// same address as a voter, because a later pod may have taken that address over.
func otherStandbys(members []Member, self string) []Member {
	if !slices.ContainsFunc(members, func(s Member) bool { return s.ID == self && !s.Voter }) {
		return nil
	}
	hasVoter := map[string]bool{}
	for _, s := range members {
		hasVoter[s.Address] = hasVoter[s.Address] || s.Voter
	}
	return slices.DeleteFunc(slices.Clone(members), func(s Member) bool {
		return s.Voter || s.ID == self || (s.Address != "" && hasVoter[s.Address])
	})
}

// skippedStandbys returns the standbys that the next round does not probe. It returns none until a leader has
// reported on the standbys. It also returns none if there has been no leader for longer than an election takes. A
// supposed standby may then have become a voter without this server's knowledge, or may know that the cluster is lost.
func (d *discovery) skippedStandbys() []Member {
	r := d.local.currentReplica()
	d.mu.Lock()
	reported := d.leaderHasResponded
	d.mu.Unlock()
	if r == nil || !reported || (r.Leader() == "" && d.local.timeWithoutLeader() >= electionTime) {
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

// learnFromLeader updates the skipped standbys from the leader's response, as if they had responded themselves.
func (d *discovery) learnFromLeader(skipped []Member, responses map[string]ProbeResponse) {
	if len(skipped) == 0 {
		return
	}
	var leader ProbeResponse
	for _, resp := range responses {
		if resp.IsLeader && resp.Cluster == d.ids.clusterID() && resp.Term >= leader.Term {
			leader = resp
		}
	}
	unprobed := unresponsiveMembers(skipped, d.ids.serverID(), responses)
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
