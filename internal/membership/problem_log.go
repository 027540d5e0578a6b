package membership

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// reminderInterval is the time between two log lines about the same problem.
const reminderInterval = time.Hour

// problemLog logs a problem once it has lasted for silenceLimit, repeats that every reminderInterval, and logs its end.
// It is not safe for concurrent use.
type problemLog struct {
	log                hclog.Logger
	states             map[string]logState
	starvationLoggedAt time.Time // when that was last logged
}

// condition tracks a problem and the time since which it has lasted. The zero value means that there is no problem.
type condition struct {
	err   error
	since time.Time
}

// observe takes in the latest look; why is nil when all is well.
func (t *condition) observe(why error) { t.observeSince(why, time.Now()) }

// observeSince is observe for a check that began earlier, and may have waited for a timeout.
func (t *condition) observeSince(why error, began time.Time) {
	if why == nil {
		*t = condition{}
	} else if t.err = why; t.since.IsZero() {
		t.since = began
	}
}

func (t condition) duration() time.Duration {
	if t.err == nil {
		return 0
	}
	return time.Since(t.since)
}

// logState records what the log has said about one problem.
type logState struct {
	observedAt, began time.Time
	loggedAt          time.Time // zero when nothing is to be taken back
}

func newProblemLog(log hclog.Logger) *problemLog {
	return &problemLog{log: log, states: map[string]logState{}}
}

// logChanges logs who has become silent since the last call, and who is back.
func (s *problemLog) logChanges(m *Membership) {
	s.observe("", m.timeWithoutLeader(), "no leader is known, so no lease is granted or renewed", "a leader is known again")
	m.mu.Lock()
	unkept, unequal, unlinked, expiring := m.recordWriteFailure, m.foundersMismatch, m.leaderUnreachable, m.certificateExpiry
	m.mu.Unlock()
	s.observe("record", unkept.duration(), "cannot write the cluster record, so the set of voters cannot change", "the cluster record is writable again", "err", unkept.err)
	s.observe("settings", unequal.duration(), "members have different founders, numbers of voters or access rules: give all nodes the same settings", "all members have the same founders, numbers of voters and access rules", "err", unequal.err)
	s.observe("certificate", expiring.duration(), "the certificate of this node or of its CA needs renewal", "the certificate was renewed", "err", expiring.err)
	s.observe("link", unlinked.duration(), "this node cannot reach its leader, so its jobs get no lease: check the network path", "this node can reach its leader again", "err", unlinked.err)
	for _, other := range m.Members() {
		if other.Disk != m.Self() {
			who := []any{"id", other.Node, "addr", other.Address}
			if other.Place != "" { // by which somebody can say that it is gone
				who = append(who, "place", other.Place)
			}
			s.observe(other.Disk, m.Silent(other.Disk), "member is not responding", "member is responding again", who...)
		}
	}
}

func (s *problemLog) observe(serverID string, length time.Duration, silent, back string, who ...any) {
	now, last := time.Now(), s.states[serverID]
	stopped := now.Sub(last.observedAt) > 2*silenceLimit // this process itself: it could hear nobody
	last.observedAt = now
	switch {
	case length < silenceLimit && !last.loggedAt.IsZero():
		s.log.Info(back, append(who, "after", now.Sub(last.began).Round(time.Second))...)
		last.loggedAt = time.Time{}
	case length >= silenceLimit && !stopped && now.Sub(last.loggedAt) >= reminderInterval:
		s.log.Warn(silent, append(who, "for", length.Round(time.Second))...)
		last.began, last.loggedAt = now.Add(-length), now
	}
	s.states[serverID] = last
}
