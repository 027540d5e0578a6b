package membership

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// remindAfter is the time between two lines about the same silence.
const remindAfter = time.Hour

// silences are those that the log tells of. Not safe for concurrent use.
type silences struct {
	log     hclog.Logger
	of      map[string]quiet
	starved time.Time // when that was last logged
}

// trouble is what people have to mend, and since when it is known; zero while there is none.
type trouble struct {
	why   error
	since time.Time
}

// note takes in the latest look; why is nil when all is well.
func (t *trouble) note(why error) { t.noteSince(why, time.Now()) }

// noteSince is note for a look that began earlier, and may have waited for a timeout.
func (t *trouble) noteSince(why error, began time.Time) {
	if why == nil {
		*t = trouble{}
	} else if t.why = why; t.since.IsZero() {
		t.since = began
	}
}

func (t trouble) length() time.Duration {
	if t.why == nil {
		return 0
	}
	return time.Since(t.since)
}

// quiet is what was told of one silence, by disk; at "" of that of the leader, whoever that
// would be, and at a word of a trouble.
type quiet struct {
	looked, began time.Time
	told          time.Time // zero when nothing is to be taken back
}

func newSilences(log hclog.Logger) *silences {
	return &silences{log: log, of: map[string]quiet{}}
}

// tell logs who has become silent since the last call, and who is back.
func (s *silences) tell(m *Membership) {
	s.look("", m.withoutLeader(), "no leader is known, so no lease is granted or renewed", "a leader is known again")
	m.mu.Lock()
	unkept, unequal, unlinked, expiring := m.unkept, m.unequal, m.unlinked, m.expiring
	m.mu.Unlock()
	s.look("record", unkept.length(), "cannot write the cluster record, so the set of voters cannot change", "the cluster record is writable again", "err", unkept.why)
	s.look("settings", unequal.length(), "members have different founders, numbers of voters or access rules: give all nodes the same settings", "all members have the same founders, numbers of voters and access rules", "err", unequal.why)
	s.look("certificate", expiring.length(), "the certificate of this node or of its CA needs renewal", "the certificate was renewed", "err", expiring.why)
	s.look("link", unlinked.length(), "this node cannot reach its leader, so its jobs get no lease: check the network path", "this node can reach its leader again", "err", unlinked.why)
	for _, other := range m.Members() {
		if other.Disk != m.Self() {
			who := []any{"id", other.Node, "addr", other.Address}
			if other.Place != "" { // by which somebody can say that it is gone
				who = append(who, "place", other.Place)
			}
			s.look(other.Disk, m.Silent(other.Disk), "member is not responding", "member is responding again", who...)
		}
	}
}

func (s *silences) look(disk string, length time.Duration, silent, back string, who ...any) {
	now, last := time.Now(), s.of[disk]
	stopped := now.Sub(last.looked) > 2*silence // this process itself: it could hear nobody
	last.looked = now
	switch {
	case length < silence && !last.told.IsZero():
		s.log.Info(back, append(who, "after", now.Sub(last.began).Round(time.Second))...)
		last.told = time.Time{}
	case length >= silence && !stopped && now.Sub(last.told) >= remindAfter:
		s.log.Warn(silent, append(who, "for", length.Round(time.Second))...)
		last.began, last.told = now.Add(-length), now
	}
	s.of[disk] = last
}
