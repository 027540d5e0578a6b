package jobrules

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// 01:00 succeeds, 02:00 fails, 03:00 ends either way, and triggers then fill the history.
func TestReconcile_FindsTheLastTimeBehindManualRuns(t *testing.T) {
	for name, c := range map[string]struct {
		periodEnd time.Time // what be943853 leaves
		change    time.Time
	}{
		"upgrade":                          {},
		"rollback and upgrade":             {periodEnd: clock(1, 0)},
		"change of schedule and upgrade":   {change: clock(3, 40).Add(123 * time.Millisecond)},
		"change at a time of the schedule": {periodEnd: clock(3, 0), change: clock(3, 30)},
	} {
		for _, outcome := range []string{"succeed", "fail"} {
			s := &script{T: t}
			s.reset()
			do := func(lines string) (result string) {
				for line := range strings.SplitSeq(lines, ";") {
					words := strings.Fields(line)
					result = s.do(words[0], words[1:])
				}
				return result
			}
			do("deploy; at 01:00; plan; succeed; at 02:00; plan; fail; at 03:00; plan;" + outcome)
			for range jobrecord.MaxRecent {
				s.now = s.now.Add(time.Second)
				do("trigger; plan;" + outcome)
			}
			if !c.change.IsZero() {
				s.now = c.change
				do("deploy every=30m")
			}
			s.record.PeriodEnd = c.periodEnd
			if got := do("at 04:00; plan"); got != "runs 04:00 since 03:00" {
				t.Errorf("%s, %s: %s", name, outcome, got)
			}
		}
	}
}
