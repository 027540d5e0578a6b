package raftlease

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
)

// Thousands who wait for one name through a follower outlive a change of leader, without a
// second one, and the lease goes on being renewed. RAFTLEASE_CROWD says how many.
func TestNode_ACrowdOutlivesItsLeader(t *testing.T) {
	crowd := 1000
	if n, err := strconv.Atoi(os.Getenv("RAFTLEASE_CROWD")); err == nil {
		crowd = n
	}
	c := openCluster(t, "a", "b", "c")
	n := c.follower()
	const ttl = 15 * time.Second
	g, err := n.Acquire(testContext(t), "wanted", "holder", ttl)
	if err != nil {
		t.Fatal(err)
	}
	size := func() int {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc + m.StackInuse)
	}
	before := size()
	ctx, leave := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	for i := range crowd {
		waiting.Go(func() {
			if g, err := n.AcquireWait(ctx, "wanted", fmt.Sprint("waiter ", i), ttl); err == nil {
				t.Errorf("waiter %d has got the lease: %+v", i, g)
			}
		})
	}
	defer func() { leave(); waiting.Wait() }()
	all := func() bool {
		use, leads := c.leader().replica.Use()
		return leads && use.Waiters == crowd
	}
	c.eventually("all wait", all)
	t.Logf("one who waits takes %d bytes on all three members together", (size()-before)/crowd)

	term := n.Status().Term
	began := time.Now()
	if _, err := n.Transfer(testContext(t), ""); err != nil {
		t.Fatal(err)
	}
	c.eventually("all wait again", all)
	t.Logf("all wait again after %v", time.Since(began).Round(time.Millisecond))
	for range 10 {
		if g, err = n.Renew(testContext(t), g, ttl); err != nil {
			t.Fatal(err)
		}
	}
	if now := n.Status().Term; now != term+1 {
		t.Errorf("term %d, want %d: one change of leader", now, term+1)
	}
}
