package membership

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A lasting silence is logged every hour. A process that was paused itself does not report its peers as silent.
func TestProblemLog_RemindsHourly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s, heard := newProblemLog(hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true})), time.Now()
		observe := func() {
			s.observe("disk", time.Since(heard), "member is not responding", "member is responding again", "id", "a")
		}
		for range 3 * 60 * 12 {
			observe()
			time.Sleep(5 * time.Second)
		}
		heard = time.Now()
		observe()
		observe()
		time.Sleep(time.Minute)
		observe()
		heard = time.Now()
		observe()
		want := "[WARN]  member is not responding: id=a for=10s\n" +
			"[WARN]  member is not responding: id=a for=1h0m10s\n" +
			"[WARN]  member is not responding: id=a for=2h0m10s\n" +
			"[INFO]  member is responding again: id=a after=3h0m0s\n"
		if got := log.String(); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}

// The other members may have a leader while this node's disk is stalled, and it takes a moment to hear that leader afterwards.
func TestProblemLog_AStalledDiskIsNoMissingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l, began := newProblemLog(hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true})), time.Now()
		for ; time.Since(began) < time.Minute; time.Sleep(time.Second) {
			l.observeLeader(time.Since(began), time.Since(began) <= 15*time.Second, "")
		}
		if got, want := log.String(), "[WARN]  no leader is known, so no lease is granted or renewed: for=26s\n"; got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}

func TestProblemLog_AdvisesOnlyWithoutALeader(t *testing.T) {
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		l := newProblemLog(hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true}))
		for _, missingFor := range []time.Duration{0, time.Second, time.Minute, 0} {
			l.observeLeader(missingFor, false, "advice")
		}
	})
	want := "[WARN]  no leader is known, so no lease is granted or renewed; advice: for=1m0s\n[INFO]  a leader is known again: after=1m0s\n"
	if got := log.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestProblemLog_WarnsOfStarvationHourly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l := newProblemLog(hclog.New(&hclog.LoggerOptions{Output: &log}))
		l.warnOfStarvation(starvationDelay - 1)
		for range 90 {
			time.Sleep(time.Minute)
			l.warnOfStarvation(starvationDelay)
		}
		if got := strings.Count(log.String(), "CPU starvation"); got != 2 {
			t.Errorf("%d warnings in 90 minutes, want 2", got)
		}
	})
}
