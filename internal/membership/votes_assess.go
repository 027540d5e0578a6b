package membership

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/membership/votes"
)

const (
	// maxPromotionLag is how many committed entries a server may lack when it gets a vote. A voter that is far behind
	// would lower the number of failures that the cluster survives.
	maxPromotionLag = 256
	// silenceLimit is how long a voter may be silent before a standby replaces it. It is also how long a problem has to
	// last before it is reported.
	silenceLimit = 10 * time.Second
	// maxStandbySilence is how long a standby may be silent before it is removed. The limit exists because a standby's
	// volume may never be declared gone. A removed standby that returns joins again.
	maxStandbySilence = time.Hour
)

// assessMembers returns the current state of every member, as input for package votes.
func (rc *reconciler) assessMembers(
	ctx context.Context, r *replica.Replica, founders []string, responses map[string]ProbeResponse,
) []votes.Member {
	a := assessment{
		self: rc.local.describe(), clusterID: rc.ids.clusterID(), founders: founders, hasRegistry: rc.cfg.hasRegistry(),
		responses: responses, volumeGone: map[string]bool{}, silentFor: rc.roster.silentFor, isVoter: isVoterFunc(r),
	}
	a.self.Committed = min(a.self.Committed, rc.catchUpTarget.index)
	members := rc.roster.members()
	if a.hasRegistry {
		// A voter that is shutting down must be replaced before its process exits. To save time until then, the
		// registry is queried only about voters. Detecting a lost standby can wait.
		onlyVoters := rc.anyVoterLeaving(responses) && len(rc.roster.voters()) > 1
		var absent []cluster.Voter
		for _, s := range unresponsiveMembers(members, a.self.ID, responses) {
			if s.Voter || !onlyVoters {
				absent = append(absent, toRecordVoter(s))
			}
		}
		for i, gone := range rc.local.goneChecker(ctx, responses).checkAll(absent) {
			a.volumeGone[absent[i].Server] = gone
		}
	}
	return a.assess(members)
}

// isVoterFunc returns a function that reports whether a server votes in the latest configuration of r.
func isVoterFunc(r *replica.Replica) func(serverID string) bool {
	return func(serverID string) bool {
		_, voter := r.Members().Has(serverID)
		return voter
	}
}

// assessment holds the facts from which a leader judges the members after a round of probes.
type assessment struct {
	self        Server
	clusterID   string
	founders    []string // the founders' addresses, from the list that the voters agree on
	hasRegistry bool
	responses   map[string]ProbeResponse
	volumeGone  map[string]bool // by server ID, whether the volume of an unresponsive member is permanently lost
	silentFor   func(serverID string) time.Duration
	isVoter     func(serverID string) bool
}

// assess returns the state of each member, with this server first.
func (a assessment) assess(members []Member) (all []votes.Member) {
	for _, s := range members {
		state := votes.Member{
			ID: s.ID, Voter: s.Voter, FounderAddress: a.addressIfFounder(s.Address), Machine: s.Machine, Zone: s.Zone,
		}
		if s.ID == a.self.ID {
			state.CaughtUp, state.Leaving = true, a.self.Leaving
			all = slices.Insert(all, 0, state)
			continue
		}
		for addr, resp := range a.responses {
			if from := resp.From; from.ID == s.ID {
				state.CaughtUp = from.Incarnation > 0 && from.Committed+maxPromotionLag >= a.self.Committed
				state.Lagging = !state.CaughtUp
				state.Leaving, state.Behind = from.Leaving, resp.behind
				state.FounderAddress = cmp.Or(a.addressIfFounder(addr), state.FounderAddress)
			}
		}
		if !state.CaughtUp && !state.Lagging {
			silentFor := a.silentFor(s.ID)
			state.Silent = silentFor >= silenceLimit
			state.Lost = a.isLost(s, state.Silent) || isAbandoned(s, silentFor)
		}
		all = append(all, state)
	}
	return all
}

// addressIfFounder returns addr if it is a founder's address, and "" otherwise.
func (a assessment) addressIfFounder(addr string) string {
	if slices.Contains(a.founders, addr) {
		return addr
	}
	return ""
}

// isLost reports whether the data directory of the unresponsive member s is lost. If the cluster has a registry, the
// registry reports lost directories. Otherwise, a directory is lost if a non-voter responds at the address of s, which
// means that the node was restarted with an empty directory.
func (a assessment) isLost(s Member, silent bool) bool {
	atAddress, ok := a.responses[s.Address]
	if a.hasRegistry {
		return a.volumeGone[s.ID] || (silent && isSuperseded(s, atAddress, a.clusterID))
	}
	return ok && atAddress.Cluster == a.clusterID && !a.isVoter(atAddress.From.ID)
}

// isSuperseded reports whether s is a standby whose node has joined again with another server ID, according to the
// response from its address. The old data directory may still exist, so this never applies to a voter.
func isSuperseded(s Member, resp ProbeResponse, clusterID string) bool {
	return !s.Voter && resp.Cluster == clusterID && resp.From.Node == s.Node && resp.From.ID != s.ID
}

// isAbandoned reports whether s is a standby that has been silent long enough to be removed.
func isAbandoned(s Member, silentFor time.Duration) bool {
	return !s.Voter && silentFor >= maxStandbySilence
}

// maxRoundPause is the longest pause between two rounds of probes after which the second one still uses the commit
// index from before the first.
const maxRoundPause = time.Second

// catchUpTarget is the commit index that a member must nearly have reached to count as caught up in the present round
// of probes.
//
// Under steady load, even a member that keeps up is always one append behind the leader, and the leader commits more
// while the probe travels. So the target is the leader's commit index from before the probes, or from before those of
// the previous round if that was recent. While a standby lags, one round follows the other closely enough.
type catchUpTarget struct {
	index uint64

	committed uint64    // the commit index when the latest round began
	probedAt  time.Time // when its probes ended
}

// beginRound sets the target before the probes are sent. serves must be read before committed.
func (c *catchUpTarget) beginRound(serves bool, committed uint64) {
	if !serves {
		// A server that has restarted knows no commit yet, and may win an election during the round. With its commit index
		// as the target, an empty standby would count as caught up.
		committed = math.MaxUint64
	}
	c.index = committed
	if time.Since(c.probedAt) <= maxRoundPause {
		c.index = min(committed, c.committed)
	}
	c.committed = committed
}

// endRound records that the probes have ended. The pause counts from here, because the probes themselves take longer
// than maxRoundPause while a voter is silent, which is when a standby is needed.
func (c *catchUpTarget) endRound() { c.probedAt = time.Now() }
