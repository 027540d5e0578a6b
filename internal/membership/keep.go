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
	lookPause   = 300 * time.Millisecond // between two looks whether there is something to do
	restPause   = time.Second            // replaces lookPause after a look that found nothing
	greetPause  = 5 * time.Second        // between two rounds of greetings at the most
	searchPause = 50 * time.Millisecond  // for each member, between two rounds of a standby that greets all and has no leader
	stepTimeout = 5 * time.Second        // of one round with what follows from it
)

// Keep does what a server does about the members until ctx ends: it tells the others
// where it is, and while it leads it decides who is a member and who votes. An error
// means that this server must not go on.
func (m *Membership) Keep(ctx context.Context, r *replica.Replica) error {
	m.mu.Lock()
	m.replica = r
	m.mu.Unlock()
	var greeted time.Time
	lowered := time.Now()
	silent := newSilences(m.log)
	for ctx.Err() == nil {
		change := r.Change()
		if leader := r.Leader(); leader != "" {
			m.hasLeader()
			if leader != m.Self() || r.Serves() {
				m.waitFor("")
			}
		}
		if time.Since(lowered) >= lowerPause {
			r.LowerCeiling()
			lowered = time.Now()
		}
		m.try("store the member list", m.remember(r))
		m.noteLink(r)
		busy := m.busy(r)
		if busy || isDue(greeted, m.roundPause(r)) {
			more, err := m.step(ctx, r)
			if err != nil {
				return err
			}
			silent.tell(m)
			silent.warnOfStarvation(m.cfg.Lag.Delay())
			if greeted = time.Now(); more {
				greeted = time.Time{}
			}
		}
		pause, due := m.busyPause(r), m.due
		if busy || greeted.IsZero() {
			due = nil // greetings must not cause more than one round per lookPause
		} else {
			pause = clock.UntilTick(restPause)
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

// isDue reports whether this look is the nearest to pause after last.
func isDue(last time.Time, pause time.Duration) bool { return time.Since(last) >= pause-restPause/2 }

// roundPause returns the time between two rounds of greetings while nothing is wrong.
func (m *Membership) roundPause(r *replica.Replica) time.Duration {
	if _, voter := r.Members().Has(m.Self()); !voter && !m.Standby() { // it is not ready until the leader has told it its role
		return restPause
	}
	return greetPause
}

// busyPause returns the time between two rounds while something is wrong. In an outage all standbys
// greet all members, so each sends at a rate that does not grow with their number.
func (m *Membership) busyPause(r *replica.Replica) time.Duration {
	members := r.Members()
	if _, voter := members.Has(m.Self()); voter || r.Leader() != "" || m.withoutLeader() < electionTime {
		return lookPause
	}
	return min(max(lookPause, time.Duration(len(members.All()))*searchPause), greetPause)
}

// hurry ends a rest of Keep if a change is due. m.mu is held.
func (m *Membership) hurry() {
	if m.changeDue || m.leaving {
		select {
		case m.due <- struct{}{}:
		default:
		}
	}
}

// busy reports whether this server has to come into touch with a leader, or leads and
// may have to change who votes.
func (m *Membership) busy(r *replica.Replica) bool {
	m.mu.Lock()
	due := m.changeDue || m.leaving
	m.changeDue = false
	m.mu.Unlock()
	member, voter := r.Members().Has(m.Self())
	starting := !voter && !m.Standby() && time.Since(m.began) < greetPause // a rollout waits until it knows its role
	return !member || starting || r.Leader() == "" || !m.book.identity().Member || due && r.Serves()
}

// step greets the others and does the next thing there is to do. more says that there
// may be something else.
func (m *Membership) step(ctx context.Context, r *replica.Replica) (more bool, err error) {
	asked, _ := r.Settled()
	answers := m.roundUntil(ctx, m.enoughFor(r))
	m.try("store the format level", m.raise(m.usedBy(m.Cluster())))
	ctx, cancel := context.WithTimeout(ctx, m.stretch(stepTimeout))
	defer cancel()
	if err := cmp.Or(m.checkAlone(answers), m.checkFollowed(answers)); err != nil {
		return false, err
	}
	if err := m.checkSuccessor(answers); err != nil {
		return false, err
	}
	m.explainOutage(ctx, r, answers)
	leads, awaits := r.Serves(), m.awaits(answers)
	unequal, expiring := m.otherSettings(answers), checkExpiry(m.cfg.Credentials(), time.Now())
	m.mu.Lock()
	err = m.failure
	m.unequal.note(unequal)
	m.expiring.note(expiring)
	if !leads {
		m.unkept.note(nil)
	}
	m.mu.Unlock()
	if err != nil {
		return false, err
	}
	if leads {
		more, err = m.lead(ctx, r, asked, answers)
	} else if err = m.checkMember(answers); err == nil && r.Leader() == "" {
		err = m.checkOver(ctx, answers)
	}
	if !more && err == nil {
		m.shedLeadership(ctx, r, answers)
	}
	m.mu.Lock()
	m.complete = leads && !more && !awaits
	m.mu.Unlock()
	return more, err
}

// enoughFor returns what the next round has to wait for. Once in greetPause that is every address,
// so that a member that is only slow is heard.
func (m *Membership) enoughFor(r *replica.Replica) enoughFunc {
	voters, leads := m.voters(), r.Serves()
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case isDue(m.asked, greetPause) && time.Since(m.began) >= greetPause:
		return nil
	case leads:
		return allExpected(voters, maps.Clone(m.doubtful))
	}
	return leaderOf(m.Cluster())
}

// awaits reports whether a voter does not answer, and may soon be silent for so long that another
// server gets its vote. Until then nobody can be told that it needs none.
func (m *Membership) awaits(answers map[string]Greeting) bool {
	return m.cfg.Cluster.Registry() != nil && slices.ContainsFunc(m.voters(), func(s Member) bool {
		return !m.answered(s.Disk, answers) && m.Silent(s.Disk) < silence
	})
}

// remember keeps on disk who the members are, once this server is one.
func (m *Membership) remember(r *replica.Replica) error {
	committed, err := r.Committed()
	if member, _ := committed.Has(m.Self()); err != nil || !member {
		return err
	}
	now := map[string]bool{}
	for _, disk := range r.Members().All() {
		now[disk] = true
	}
	m.mu.Lock()
	maps.DeleteFunc(m.warned, func(_ string, w heardWarnings) bool { return time.Since(w.at) >= warningTime })
	m.mu.Unlock()
	return m.book.update(func(id *raftstore.Identity) bool {
		news := !id.Member
		id.Member = true
		maps.DeleteFunc(id.Servers, func(disk string, _ Server) bool {
			news = news || !now[disk]
			return !now[disk]
		})
		return news
	})
}
