package membership

import (
	"slices"
	"time"
)

// HandleProbe responds to another node's probe. It does not trust the probe's content: a forged claim that a member has
// moved would stop the real member. Only a response from an address counts. If the probe announces a later incarnation,
// HandleProbe therefore probes the sender back before it responds. The members must know of that start, in case the
// sender's data directory is later rolled back to an older copy (G5).
func (m *Membership) HandleProbe(probe Probe) ProbeResponse {
	// The candidate is read before the members, so that a promotion which ends in between shows in one of them.
	noPromotion := m.reconciler.rulesOutPromotion(probe.From)
	id, from, members, settings := m.ids.identity(), probe.From, m.roster.members(), m.cfg.settings()
	resp := ProbeResponse{
		From: m.local.describe(), Cluster: id.Cluster, FounderAddresses: m.cfg.Cluster.Founders(), FounderIDs: id.Founders,
		Predecessors: id.Predecessors, Members: members, Joining: (id.Cluster != "" || id.Emptied) && !id.Member,
		Unstarted: m.cfg.isUnstarted(id), ProcessID: m.local.processID,
		FormatLevel: id.FormatLevel, Settings: settings, Warnings: m.warnings.sharedWarnings(),
		Clock: m.cfg.clockToken(), TokenBase: id.TokenBase, TokensRaised: m.discovery.line.isRaised(),
	}
	if r := m.local.currentReplica(); r != nil {
		resp.IsLeader, resp.KnowsLeader, resp.Term = r.Serves(), r.Leader() != "", r.Stats().Term
		member, _ := r.Members().Has(from.ID)
		resp.Standby = resp.IsLeader && (member || from.Leaving) && noPromotion
		if r.Leader() == id.ServerID {
			resp.GrantDelay = m.RemainingGrantDelay(r)
		}
	}
	if id.Cluster == "" {
		m.resolver.noticeFounder(probe)
	}
	if probe.Cluster == "" { // a sender that is in a cluster gets no SeenAddress, because it may have moved at a restart
		resp.SeenAddress, _ = m.discovery.founderAddress(from.ID)
		return resp
	}
	if probe.Cluster != id.Cluster {
		if resp.Unstarted && from.LastIndex > 0 {
			m.recordKeeper.otherDataCaller.Store(&otherDataCaller{from, time.Now()})
		}
		if resp.Joining && id.RedirectedFrom != "" { // see ProbeResponse.isRedirected
			resp.From.Incarnation = 0
		}
		return resp
	}
	if from.Address != "" && from.Incarnation > id.Servers[from.ID].Incarnation {
		m.discovery.probeBack(from.Address)
	}
	if probe.Digest == digestMembers(members) {
		resp.Members, resp.SameMembers = nil, true
	}
	i := slices.IndexFunc(members, func(s Member) bool { return s.ID == from.ID })
	isMember := i >= 0
	isStandby := isMember && !members[i].Voter
	if resp.IsLeader && isStandby {
		resp.Outages = m.roster.outages(members)
	}
	// The address is recorded before the change is requested, so that the resulting round probes the sender.
	resp.Callers = m.discovery.recordProbeSender(from, isMember && members[i].Address == from.Address)
	m.reconciler.noticeProbe(from.Leaving || !isMember, isStandby)
	if resp.IsLeader {
		m.reconciler.wakeIfDue()
	}
	return resp
}
