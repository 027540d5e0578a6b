package failover

import (
	"cmp"
	"slices"
	"time"
)

// PreVote decides whether this server would vote for a candidate in term, whose log ends at log.
//
// It grants the pre-vote if it has lost the leader too, and the candidate's log is at least as new as
// its own. It then defers its own campaign. If two requests cross, the server with the lower ID wins, so
// elections need no random timeouts. Each of these two rules holds for one short period per candidate
// and term. Otherwise a candidate that cannot win could block one that can.
func (d *Detector) PreVote(candidate string, term uint64, log Position) (granted bool) {
	if term == 0 { // a message of Peers.Send
		return false
	}
	v := d.cfg.Raft.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	// A leader that asks for votes has stepped down or restarted.
	leaderless := d.lostLeader() || d.pendingVotes == 0 && (d.refused || candidate == d.leader && term > d.term)
	if v.Leads || !leaderless {
		if term > v.Term && slices.Contains(v.Voters, candidate) {
			d.probeSuspectedPaths(v)
		}
		return false
	}
	p := d.peer(candidate)
	order := cmp.Or(cmp.Compare(log.Term, v.Log.Term), cmp.Compare(log.Index, v.Log.Index))
	switch {
	case order < 0:
		return false
	case order == 0 && p.preVotesInFlight > 0 && d.cfg.Self < candidate && d.winsTie(candidate, term):
		return false
	case p.deferredTerm != term:
		p.deferredTerm = term
		d.deferredUntil = time.Now().Add(d.heartbeatInterval + d.roundTrips(candidate, 1))
		d.broadcast()
	}
	return true
}

// winsTie reports whether this server still takes precedence over a candidate in term. d.mu is held.
func (d *Detector) winsTie(candidate string, term uint64) bool {
	p := d.peer(candidate)
	if p.tieTerm != term {
		p.tieTerm, p.tiedUntil = term, time.Now().Add(d.heartbeatInterval+d.roundTrips(candidate, 2))
	}
	return time.Now().Before(p.tiedUntil)
}

// probeSuspectedPaths tests the paths that another voter may have lost. d.mu is held.
func (d *Detector) probeSuspectedPaths(v View) {
	switch {
	case v.Leads:
		d.probeVoters(v)
	case d.leader != "":
		d.requestProbe(d.leader, d.term)
	}
}
