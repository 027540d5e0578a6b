package lease

import (
	"cmp"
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
		"no time for the grant":                    {1001, []*queuedCaller{idle(530, 1030, 0), idle(990, 1490, 0)}, 1},
		"time for the grant":                       {1001, []*queuedCaller{idle(550, 1050, 0), idle(990, 1490, 0)}, 0},
		"no time for the work":                     {1001, []*queuedCaller{idle(630, 1130, 1130), young}, 1},
		"time for the work":                        {1001, []*queuedCaller{idle(650, 1150, 1150), young}, 0},
		"MaxWait leaves time for the work":         {1001, []*queuedCaller{idle(650, 1050, 1150), young}, 0},
		"no limit":                                 {1001, []*queuedCaller{idle(1, 0, 0), young}, 0},
		"a quick caller in its first half":         {1001, []*queuedCaller{idle(970, 1050, 1050), idle(990, 1070, 1070)}, 0},
		"a quick caller in its second half":        {1001, []*queuedCaller{idle(950, 1030, 1030), idle(990, 1070, 1070)}, 1},
		"the youngest if all are late":             {1001, []*queuedCaller{idle(510, 1010, 1010), idle(520, 1020, 1020)}, 1},
		"not for a caller without a limit":         {1001, []*queuedCaller{idle(501, 1001, 1001), idle(502, 0, 0), young}, 2},
		"not for a caller with only MaxWait":       {1001, []*queuedCaller{idle(501, 1001, 1001), idle(990, 1490, 0)}, 0},
		"not for a much more patient caller":       {1001, []*queuedCaller{idle(501, 1001, 1001), idle(990, 9000, 9000)}, 0},
		"the last of thousands":                    {1001, append(slices.Repeat([]*queuedCaller{idle(501, 1001, 1001)}, 5000), young), 5000},
		"not a caller that has an offer":           {0, []*queuedCaller{in(callerOffered, idle(1, 0, 0)), young}, 1},
		"none if all retry alone or have an offer": {0, []*queuedCaller{in(callerAlone, idle(1, 0, 0)), in(callerOffered, idle(2, 0, 0))}, -1},
	} {
		o := overload{until: atMilli(c.overloadedUntil), grantTime: millis(5), workTime: millis(100)}
		chosen := o.chooseCaller(c.callers, atMilli(1000))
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
func TestTurns_NoteRelease(t *testing.T) {
	type pause struct{ after, atLeast, atMost int }
	for name, c := range map[string]struct {
		watches   bool
		held      int
		gaps      []int
		spare     int // 0 if the callers have no limit
		missEvery int // releases
		lastPause int
		want      pause
	}{
		"short holds":                       {held: 30, gaps: []int{30}, want: pause{1020, 32, 250}},
		"after a long pause":                {held: 30, gaps: []int{30}, lastPause: 250, want: pause{2250, 32, 250}},
		"long holds":                        {held: 3000, gaps: []int{3000}, want: pause{12000, 1022, 1022}},
		"very long holds":                   {held: 60000, gaps: []int{60000}, want: pause{120000, 2000, 2000}},
		"long and short holds":              {held: 3000, gaps: []int{30, 3000}, want: pause{9090, 1022, 1022}},
		"permits":                           {held: 3000, gaps: []int{600}, want: pause{1200, 222, 250}},
		"another process in between":        {held: 30, gaps: []int{30, 5000}, want: pause{85510, 32, 250}},
		"watches":                           {watches: true, held: 100, gaps: []int{100}, want: pause{2000, 102, 102}},
		"watches and long holds":            {watches: true, held: 60000, gaps: []int{60000}, want: pause{120000, 102, 102}},
		"callers wait most of the time":     {watches: true, held: 100, gaps: []int{100, 100, 100, -100}, want: pause{3800, 102, 102}},
		"callers wait for half of the time": {watches: true, held: 100, gaps: []int{100, -100}},
		"callers have little to spare":      {held: 30, gaps: []int{30}, spare: 50, want: pause{1020, 25, 25}},
		"callers have nothing to spare":     {held: 30, gaps: []int{30}, spare: 1, want: pause{1020, 21, 21}},
		"one of them gives up":              {held: 30, gaps: []int{30}, spare: 50, missEvery: 30, want: pause{1020, 25, 25}},
		"callers give up anyway":            {held: 30, gaps: []int{30}, spare: 50, missEvery: 10, want: pause{1020, 32, 250}},
	} {
		turns := turns{pauseBegan: atMilli(1).Add(-millis(c.lastPause)), pauseEnd: atMilli(1)}
		var got pause
		for i, elapsed := 1, 0; i < 1000 && got.after == 0; i++ {
			gap := c.gaps[(i-1)%len(c.gaps)]
			elapsed += max(gap, -gap)
			now, h := atMilli(elapsed), handoff{held: millis(c.held), othersWait: gap > 0, spare: cmp.Or(millis(c.spare), unlimited)}
			if c.missEvery > 0 && i%c.missEvery == 0 {
				turns.noteMiss(limitsAt(1, elapsed, 0))
			}
			if turns.noteRelease(now, h, timingFor(c.watches, time.Millisecond)) {
				got = pause{after: elapsed, atMost: int(turns.pauseLeft(now).Milliseconds())}
				turns.noteArrival(now)
				got.atLeast = int(turns.pauseLeft(now).Milliseconds())
			}
		}
		if got != c.want {
			t.Errorf("%s: pause %+v, want %+v", name, got, c.want)
		}
	}
}

// Otherwise one pause that makes a caller give up would justify the next.
func TestTurns_IgnoreAMissThatAPauseMayHaveCaused(t *testing.T) {
	turns := turns{pauseEnd: atMilli(1000)}
	for _, arrived := range []int{999, 1000} {
		turns.noteMiss(limitsAt(arrived, 2000, 0))
	}
	if turns.streak.misses != 1 {
		t.Errorf("%d misses, want only that of the caller that arrived after the pause", turns.streak.misses)
	}
}
