package replication

import (
	"flag"
	"testing"
	"time"
)

var measureLimit = flag.Bool("replication.limit", false, "make TestUnequalMembers_FollowTheLoad search for the highest load")

// follows reports whether a voter that is 150 ms away and writes in 40 ms keeps up with the load: after 10 s, it needed
// no snapshot and is less than a second behind.
func follows(t *testing.T, l load) (ok bool) {
	const duration = 10 * time.Second
	inCluster(t, layout{distance: 150 * ms, slowWrite: 40 * ms, nearDelay: time.Microsecond}, func(t *testing.T, idle *testCluster) {
		c := idle.startLoad(l)
		time.Sleep(duration)
		if got, want := c.node(0).Status().CommitIndex, uint64(l.entriesPerSecond)*uint64(duration/time.Second); got < want*99/100 {
			t.Fatalf("the load has made %d entries, want %d", got, want)
		}
		ok = c.entriesBehind() < uint64(l.entriesPerSecond) && c.installedSnapshots() == 0
	})
	return ok
}

// A distant and slow member follows at least 5,000 small entries or 2 MB per second. bench/README.md has
// the limits that -replication.limit finds.
func TestUnequalMembers_FollowTheLoad(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: tens of thousands of entries")
	}
	for _, l := range []load{{5000, 0}, {2000, 1000}, {250, 8 << 10}} {
		if !follows(t, l) {
			t.Errorf("the member does not follow %+v", l)
		} else if *measureLimit {
			highest := highestLoad(t, l)
			t.Logf("values of %d bytes: %d entries and %.1f MB per second", l.valueSize, highest, float64(highest*l.valueSize)/1e6)
		}
	}
}

// highestLoad returns how many entries per second the member follows, to within 5 %. It follows l.
func highestLoad(t *testing.T, l load) int {
	low, high := l.entriesPerSecond, 4*l.entriesPerSecond
	for high-low > low/20 {
		l.entriesPerSecond = (low + high) / 2
		if follows(t, l) {
			low = l.entriesPerSecond
		} else {
			high = l.entriesPerSecond
		}
	}
	return low
}
