package failover

import (
	"cmp"
	"slices"
	"time"
)

// PreVote reports whether this server would vote for candidate in term. log is the position of the candidate's last
// entry.
//
// This server grants the pre-vote if it has lost the leader too, and the candidate's log is at least as new as its own.
// Three rules let the first election succeed without a random delay. First, a server that grants a pre-vote postpones
// its own campaign. Second, if two servers request pre-votes at the same time, the server with the lower ID wins.
// Third, a server that has granted a pre-vote refuses worse candidates, which settles the tie between rivals that cannot
// reach each other (rule 28). Each rule holds for only one short period per candidate and term. Otherwise a candidate
// that cannot win could block one that can.
func (d *Detector) PreVote(candidate string, term uint64, log Position) (granted bool) {
	if term == 0 { // Peers.Send uses term 0 for its messages without effect
		return false
	}
	v := d.cfg.Raft.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	leaderCampaigns := candidate == d.leader && term > d.term // so it has stepped down or restarted
	leaderGone := d.pendingVotes == 0 && (d.leaderRefused || leaderCampaigns)
	leaderless := d.lostLeader() || leaderGone
	if v.Leads || !leaderless {
		if term > v.Term && slices.Contains(v.Voters, candidate) {
			d.probeSuspectedPaths(v)
		}
		return false
	}
	p := d.peer(candidate)
	order := log.compare(v.Log)
	switch {
	case order < 0:
		return false
	case order == 0 && p.preVotesInFlight > 0 && d.cfg.Self < candidate && d.winsTie(candidate, term):
		return false
	case d.prefersFavorite(candidate, term, log):
		return false
	case p.deferredTerm != term:
		p.deferredTerm = term
		d.favorite = favorite{candidate, term, log, time.Now()}
		d.requestMeasurement(candidate) // the waits for the candidate depend on it
		d.campaignDeferredUntil = time.Now().Add(d.heartbeatInterval + d.roundTripTime(candidate, 1))
		d.signalChange()
	}
	return true
}

// favorite is a candidate that this server has granted a pre-vote.
type favorite struct {
	id        string
	term      uint64
	log       Position
	grantedAt time.Time
}

// prefersFavorite reports whether d.favorite is still collecting pre-votes for term, and takes precedence over a
// candidate: its log is newer, or equally new and its ID is lower. d.mu is held.
func (d *Detector) prefersFavorite(candidate string, term uint64, log Position) bool {
	f := d.favorite
	return f.term == term && cmp.Or(log.compare(f.log), cmp.Compare(f.id, candidate)) < 0 &&
		time.Since(f.grantedAt) < d.heartbeatInterval+d.roundTripTime(f.id, 1)+d.roundTripTime(candidate, 1)
}

// compare returns a negative number if p is older than other, a positive number if it is newer, and otherwise 0.
func (p Position) compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index))
}

// winsTie reports whether this server still takes precedence over a candidate in term. d.mu is held.
func (d *Detector) winsTie(candidate string, term uint64) bool {
	p := d.peer(candidate)
	if p.tieTerm != term {
		p.tieTerm, p.winsTieUntil = term, time.Now().Add(d.heartbeatInterval+d.roundTripTime(candidate, 2))
	}
	return time.Now().Before(p.winsTieUntil)
}

// probeSuspectedPaths checks this server's own connections after another voter has reported a lost leader. A leader
// probes all voters, and a follower probes its leader. d.mu is held.
func (d *Detector) probeSuspectedPaths(v View) {
	switch {
	case v.Leads:
		d.probeVoters(v)
	case d.leader != "":
		d.requestProbe(d.leader, d.term)
	}
}
