//go:build unix

package cluster

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// G9 with real processes: the third voter is 100 ms away, on a path that loses packets if the machine has network
// namespaces. The leader is killed right after a load of which appends of 16 entries would take 50 s to arrive.
func TestProcesses_DistantVoterKeepsUp(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: thousands of writes")
	}
	const entries, distance = 4000, 100 * time.Millisecond
	l := newLinks(t, "a", "b", "c")
	c := startClusterOn(t, l, l.addrs, nil)
	makeLeader(t, c.client(), "a")
	to, from := l.toAndFrom("c")
	l.setDelay(distance, append(to, from...)...)
	if l.hosts != nil {
		if err := l.hosts.Lose("c", 2); err != nil {
			t.Fatal(err)
		}
	}
	leader, near := c.client("a"), c.client("b")
	renewals := startRenewing(t, near, 15*time.Second, "kept 1", "kept 2")
	g, err := leader.Acquire(testContext(t), "load", "the test", time.Hour)
	for i := 0; i < entries && err == nil; i++ {
		err = leader.Put(testContext(t), g, []byte("value"))
	}
	if err != nil {
		t.Fatal(err)
	}

	c.kill(c.running["a"])
	killed := time.Now()
	c.eventually("the other nodes grant a lease", func() bool {
		_, err := near.Acquire(testContext(t), "next", "the test", time.Hour)
		return err == nil
	})
	took := time.Since(killed)
	renewals.stop()
	t.Logf("the next grant took %v, and the longest renewal %v", took, renewals.longestRenewal)
	if took > 9400*time.Millisecond {
		timing.Errorf(t, "the next grant took %v, want at most 9.4 s", took)
	}
}
