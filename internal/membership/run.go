package membership

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

const (
	busyInterval            = 300 * time.Millisecond // between two looks whether there is something to do
	idleInterval            = time.Second            // replaces lookPause after a look that found nothing
	probeInterval           = 5 * time.Second        // between two rounds of greetings at the most
	searchIntervalPerMember = 50 * time.Millisecond  // for each member, between two rounds of a standby that greets all and has no leader
	stepTimeout             = 5 * time.Second        // of one round with what follows from it
)

// Run maintains this server's membership until ctx ends. It announces the server's address to the other members and,
// while the server leads, decides which servers are members and which of them vote. An error means that the server must
// stop.
func (m *Membership) Keep(ctx context.Context, r *replica.Replica) error {
	m.mu.Lock()
	m.replica = r
	m.mu.Unlock()
	var greeted time.Time
	lowered := time.Now()
	silent := newProblemLog(m.log)
	for ctx.Err() == nil {
		change := r.Change()
		if leader := r.Leader(); leader != "" {
			m.recordLeaderSeen()
			if leader != m.Self() || r.Serves() {
				m.waitFor("")
			}
		}
		if time.Since(lowered) >= lowerTTLInterval {
			r.LowerCeiling()
			lowered = time.Now()
		}
		m.logRetryable("store the member list", m.storeMembership(r))
		m.checkLeaderReachable(r)
		busy := m.isBusy(r)
		if busy || isDue(greeted, m.roundInterval(r)) {
			more, err := m.runRound(ctx, r)
			if err != nil {
				return err
			}
			silent.logChanges(m)
			silent.warnOfStarvation(m.cfg.Lag.Delay())
			if greeted = time.Now(); more {
				greeted = time.Time{}
			}
		}
		pause, due := m.busyRoundInterval(r), m.wake
		if busy || greeted.IsZero() {
			due = nil // greetings must not cause more than one round per lookPause
		} else {
			pause = clock.UntilTick(idleInterval)
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-due:
		case <-change:
		case <-ctx.Done():
		}
		timer.Stop()
	}
	return nil
}

// isDue reports whether interval has passed since last, rounded to the nearest idle check.
func isDue(last time.Time, pause time.Duration) bool { return time.Since(last) >= pause-idleInterval/2 }

// roundInterval returns the time between two rounds of probes while there is no work to do.
func (m *Membership) roundInterval(r *replica.Replica) time.Duration {
	if _, voter := r.Members().Has(m.Self()); !voter && !m.Standby() { // it is not ready until the leader has told it its role
		return idleInterval
	}
	return probeInterval
}

// busyRoundInterval returns the time between two rounds while there is work to do. In an outage all standbys probe all
// members, so the interval grows with the cluster, which keeps each standby's rate of probes constant.
func (m *Membership) busyRoundInterval(r *replica.Replica) time.Duration {
	members := r.Members()
	if _, voter := members.Has(m.Self()); voter || r.Leader() != "" || m.timeWithoutLeader() < electionTime {
		return busyInterval
	}
	return min(max(busyInterval, time.Duration(len(members.All()))*searchIntervalPerMember), probeInterval)
}

// wakeIfDue ends an idle wait of Run if a change is due or this server is leaving. Callers set either state first, so
// no wakeup is lost.
func (m *Membership) wakeIfDue() {
	if m.changeDue || m.leaving {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

// isBusy reports whether this server has to contact a leader, or leads and may have to change the members. It clears
// the reconciler's mark that a change is due.
func (m *Membership) isBusy(r *replica.Replica) bool {
	m.mu.Lock()
	due := m.changeDue || m.leaving
	m.changeDue = false
	m.mu.Unlock()
	member, voter := r.Members().Has(m.Self())
	starting := !voter && !m.Standby() && time.Since(m.startedAt) < probeInterval // a rollout waits until it knows its role
	return !member || starting || r.Leader() == "" || !m.ids.identity().Member || due && r.Serves()
}

// runRound probes the other nodes, and takes the next action that their responses call for. more means that another
// action may follow soon.
func (m *Membership) runRound(ctx context.Context, r *replica.Replica) (more bool, err error) {
	asked, _ := r.Settled()
	responses := m.probeAllUntil(ctx, m.roundEnd(r))
	m.logRetryable("store the format level", m.raiseFormatLevel(m.levelUsedBy(m.Cluster())))
	ctx, cancel := context.WithTimeout(ctx, m.extendTimeout(stepTimeout))
	defer cancel()
	if err := cmp.Or(m.checkSingleNodeConflict(responses), m.checkReplaced(responses)); err != nil {
		return false, err
	}
	if err := m.checkDuplicate(responses); err != nil {
		return false, err
	}
	m.explainOutage(ctx, r, responses)
	leads, awaits := r.Serves(), m.awaitsVoter(responses)
	unequal, expiring := m.findMismatch(responses), checkExpiry(m.cfg.Credentials(), time.Now())
	m.mu.Lock()
	err = m.fatalErr
	m.foundersMismatch.observe(unequal)
	m.certificateExpiry.observe(expiring)
	if !leads {
		m.recordWriteFailure.observe(nil)
	}
	m.mu.Unlock()
	if err != nil {
		return false, err
	}
	if leads {
		more, err = m.reconcileMembers(ctx, r, asked, responses)
	} else if err = m.checkRemoved(responses); err == nil && r.Leader() == "" {
		err = m.checkClusterLost(ctx, responses)
	}
	if !more && err == nil {
		m.shedLeadership(ctx, r, responses)
	}
	m.mu.Lock()
	m.converged = leads && !more && !awaits
	m.mu.Unlock()
	return more, err
}

// roundEnd returns the condition on which the next round may end early. Once per probeInterval it returns nil, so that
// the round waits for every address, and a member that is only slow does not count as silent.
func (m *Membership) roundEnd(r *replica.Replica) enoughFunc {
	voters, leads := m.voters(), r.Serves()
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case isDue(m.lastFullRound, probeInterval) && time.Since(m.startedAt) >= probeInterval:
		return nil
	case leads:
		return untilExpected(voters, maps.Clone(m.doubtful))
	}
	return untilLeaderOf(m.Cluster())
}

// awaitsVoter reports whether a voter did not respond, but has not been silent long enough to lose its vote. Until it
// has, the leader cannot confirm to any standby that it needs no vote.
func (m *Membership) awaitsVoter(responses map[string]Greeting) bool {
	return m.cfg.Cluster.Registry() != nil && slices.ContainsFunc(m.voters(), func(s Member) bool {
		return !m.responded(s.Disk, responses) && m.Silent(s.Disk) < silenceLimit
	})
}

// storeMembership keeps on disk who the members are, once this server is one.
func (m *Membership) storeMembership(r *replica.Replica) error {
	committed, err := r.Committed()
	if member, _ := committed.Has(m.Self()); err != nil || !member {
		return err
	}
	now := map[string]bool{}
	for _, serverID := range r.Members().All() {
		now[serverID] = true
	}
	m.mu.Lock()
	maps.DeleteFunc(m.warnings, func(_ string, w peerWarnings) bool { return time.Since(w.at) >= warningRetention })
	m.mu.Unlock()
	return m.ids.update(func(id *raftstore.Identity) bool {
		news := !id.Member
		id.Member = true
		maps.DeleteFunc(id.Servers, func(serverID string, _ Server) bool {
			news = news || !now[serverID]
			return !now[serverID]
		})
		return news
	})
}
