package lease

import (
	"slices"
	"testing"
	"time"
)

// atMilli returns the time that is n milliseconds into a script, and the zero time for 0.
func atMilli(n int) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(1e9, 0).Add(millis(n))
}

func millis(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func limitsAt(arrived, waitBy, workBy int) timeLimits {
	return timeLimits{atMilli(arrived), atMilli(waitBy), atMilli(workBy)}
}

// The time is 1000 ms. A grant takes 5 ms, and the work 100 ms.
func TestOverload_ChooseCaller(t *testing.T) {
	idle := func(arrived, waitBy, workBy int) *queuedCaller {
		return &queuedCaller{limits: limitsAt(arrived, waitBy, workBy)}
	}
	in := func(state callerState, c *queuedCaller) *queuedCaller { c.state = state; return c }
	young := idle(990, 1490, 1490)
	for name, c := range map[string]struct {
		overloadedUntil int
		callers         []*queuedCaller
		want            int
	}{
		"without overload, the oldest":             {0, []*queuedCaller{idle(501, 1001, 1001), young}, 0},
		"after an overload, the oldest":            {1000, []*queuedCaller{idle(501, 1001, 1001), young}, 0},
		"no time for the grant":                    {1001, []*queuedCaller{idle(530, 1030, 0), young}, 1},
		"time for the grant":                       {1001, []*queuedCaller{idle(550, 1050, 0), young}, 0},
		"no time for the work":                     {1001, []*queuedCaller{idle(630, 1130, 1130), young}, 1},
		"time for the work":                        {1001, []*queuedCaller{idle(650, 1150, 1150), young}, 0},
		"MaxWait leaves time for the work":         {1001, []*queuedCaller{idle(650, 1050, 1150), young}, 0},
		"no limit":                                 {1001, []*queuedCaller{idle(1, 0, 0), young}, 0},
		"a quick caller in its first half":         {1001, []*queuedCaller{idle(970, 1050, 1050), young}, 0},
		"a quick caller in its second half":        {1001, []*queuedCaller{idle(950, 1030, 1030), young}, 1},
		"the youngest if all are late":             {1001, []*queuedCaller{idle(510, 1010, 1010), idle(520, 1020, 1020)}, 1},
		"a late caller that is already asking":     {1001, []*queuedCaller{in(callerPolling, idle(501, 1001, 1001)), young}, 0},
		"not a caller that has an offer":           {0, []*queuedCaller{in(callerOffered, idle(1, 0, 0)), young}, 1},
		"none if all retry alone or have an offer": {0, []*queuedCaller{in(callerAlone, idle(1, 0, 0)), in(callerOffered, idle(2, 0, 0))}, -1},
	} {
		o := overload{until: atMilli(c.overloadedUntil), grantTime: millis(5), workTime: millis(100)}
		chosen := o.chooseCaller(c.callers, func(s callerState) bool { return s == callerIdle || s == callerPolling }, atMilli(1000))
		if got := slices.Index(c.callers, chosen); got != c.want {
			t.Errorf("%s: chose caller %d, want %d", name, got, c.want)
		}
	}
}

// The caller arrives at 1000 ms.
func TestOverload_NoteWork(t *testing.T) {
	for name, c := range map[string]struct {
		workTime, lastWork      int
		granted, ended, workBy  int
		wantWorkTime, wantUntil int
	}{
		"no deadline":                       {0, 0, 1500, 9000, 0, 0, 0},
		"finished":                          {0, 0, 1500, 1600, 2000, 0, 0},
		"finished sooner than expected":     {260, 0, 1500, 1600, 2000, 250, 0},
		"finished later than expected":      {50, 0, 1500, 1600, 2000, 50, 0},
		"cut off for the first time":        {0, 0, 1920, 2000, 2000, 40, 3000},
		"cut off again":                     {80, 0, 1920, 2000, 2000, 120, 3000},
		"hung, while other work is quick":   {0, 20, 1500, 2000, 2000, 10, 3000},
		"cut off although it hardly waited": {0, 0, 1050, 2000, 2000, 0, 0},
		"never more than nine tenths":       {800, 0, 1200, 2000, 2000, 900, 3000},
	} {
		o := overload{workTime: millis(c.workTime), lastWork: millis(c.lastWork)}
		o.noteWork(limitsAt(1000, c.workBy, c.workBy), atMilli(c.granted), atMilli(c.ended))
		if o.workTime != millis(c.wantWorkTime) || !o.until.Equal(atMilli(c.wantUntil)) {
			t.Errorf("%s: work of %v, overloaded until %v; want %v and %v", name, o.workTime, o.until, millis(c.wantWorkTime), atMilli(c.wantUntil))
		}
	}
}

// A round trip takes 1 ms. The gaps between releases repeat. In a negative one, no caller waits.
func TestStreak_NoteRelease(t *testing.T) {
	for name, c := range map[string]struct {
		watches          bool
		held             int
		gaps             []int
		wantAfter, pause int
	}{
		"short holds":                       {false, 30, []int{30}, 1020, 32},
		"long holds":                        {false, 3000, []int{3000}, 12000, 1022},
		"very long holds":                   {false, 60000, []int{60000}, 120000, 2000},
		"long and short holds":              {false, 3000, []int{30, 3000}, 9090, 1022},
		"permits":                           {false, 3000, []int{600}, 1200, 222},
		"another process in between":        {false, 30, []int{30, 5000}, 85510, 32},
		"watches":                           {true, 100, []int{100}, 2000, 102},
		"watches and long holds":            {true, 60000, []int{60000}, 120000, 102},
		"callers wait most of the time":     {true, 100, []int{100, 100, 100, -100}, 3800, 102},
		"callers wait for half of the time": {true, 100, []int{100, -100}, 0, 0},
	} {
		var s streak
		var elapsed, after int
		var pause time.Duration
		for i := 0; i < 1000 && pause == 0; i++ {
			gap := c.gaps[i%len(c.gaps)]
			elapsed += max(gap, -gap)
			pause = s.noteRelease(atMilli(elapsed), millis(c.held), gap > 0, timingFor(c.watches, time.Millisecond))
		}
		if pause > 0 {
			after = elapsed
		}
		if after != c.wantAfter || pause != millis(c.pause) || pause > 0 && s.length != 0 {
			t.Errorf("%s: a pause of %v after %d ms, want %d ms after %d ms, and a new streak", name, pause, after, c.pause, c.wantAfter)
		}
	}
}
