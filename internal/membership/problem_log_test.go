package membership

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	_ "github.com/raftlease/raftlease/test/bubble"
)

// A silence that lasts is told again every hour. A process that was stopped itself does not
// take the others for silent.
func TestProblemLog_RemindsHourly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s, heard := newProblemLog(hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true})), time.Now()
		look := func() {
			s.observe("disk", time.Since(heard), "member is not responding", "member is responding again", "id", "a")
		}
		for range 3 * 60 * 12 {
			look()
			time.Sleep(5 * time.Second)
		}
		heard = time.Now()
		look()
		look()
		time.Sleep(time.Minute)
		look()
		heard = time.Now()
		look()
		want := "[WARN]  member is not responding: id=a for=10s\n" +
			"[WARN]  member is not responding: id=a for=1h0m10s\n" +
			"[WARN]  member is not responding: id=a for=2h0m10s\n" +
			"[INFO]  member is responding again: id=a after=3h0m0s\n"
		if got := log.String(); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}

// G1: silence costs nobody a vote. A server that has none is forgotten after an hour.
func TestIsAbandoned_OnlyStandbysAfterAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		m := &Membership{startedAt: began, lastHeard: map[string]time.Time{"b": began}}
		looks := func(want bool) {
			t.Helper()
			m.lastFullRound = time.Now()
			if got := m.isAbandoned(Member{Server: Server{Disk: "b"}}); got != want {
				t.Errorf("after %v it stays away: %v, want %v", time.Since(began), got, want)
			}
			if m.isAbandoned(Member{Server: Server{Disk: "b"}, Voter: true}) {
				t.Errorf("after %v of silence a voter is forgotten", time.Since(began))
			}
		}
		time.Sleep(absenceLimit - time.Second)
		looks(false)
		time.Sleep(time.Second)
		looks(true)
	})
}
