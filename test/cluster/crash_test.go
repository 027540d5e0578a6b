//go:build unix

package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/lease"
)

// renewer renews grants through a client until it is stopped, and fails the test if one is lost before its deadline.
type renewer struct {
	wg     sync.WaitGroup
	cancel context.CancelFunc

	mu             sync.Mutex
	longestRenewal time.Duration
	renewalCount   int
}

func startRenewing(t testing.TB, cl *client.Client, ttl time.Duration, names ...string) *renewer {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	r := &renewer{cancel: stop}
	t.Cleanup(r.stop)
	for _, name := range names {
		g, err := cl.Acquire(testContext(t), name, "client of "+name, ttl)
		if err != nil {
			t.Fatal(err)
		}
		r.wg.Go(func() { r.renew(ctx, t, cl, g, ttl) })
	}
	return r
}

func (r *renewer) renew(ctx context.Context, t testing.TB, cl *client.Client, g lease.Grant, ttl time.Duration) {
	tick := time.NewTicker(ttl / 50)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		start := time.Now()
		next, err := keepLease(ctx, t, cl, g)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			t.Errorf("lost %q, with %v left: %v", g.Name, g.Remaining(), err)
			return
		}
		r.mu.Lock()
		r.longestRenewal, r.renewalCount = max(r.longestRenewal, time.Since(start)), r.renewalCount+1
		r.mu.Unlock()
		g = next
	}
}

// keepLease renews g. If the response comes after g's deadline, the lease may rightly have expired. keepLease then reports
// a missed limit, and acquires the lease again.
func keepLease(ctx context.Context, t testing.TB, cl *client.Client, g lease.Grant) (lease.Grant, error) {
	next, err := cl.Renew(ctx, g, g.TTL)
	if ctx.Err() != nil || g.Check() == nil {
		return next, err
	}
	timing.Errorf(t, "%q was not renewed within its TTL of %v: %v", g.Name, g.TTL, err)
	return cl.Acquire(ctx, g.Name, g.Owner, g.TTL)
}

func (r *renewer) stop() {
	r.cancel()
	r.wg.Wait()
}

func (r *renewer) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.renewalCount
}

// Case 4, G3, G5: the leader, which holds a lease itself, is killed. Holders on the other nodes keep their leases.
// The dead owner's lease goes to another owner after its TTL, and not before.
func TestProcesses_LeaderIsKilled(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	const ttl = 6 * time.Second
	job := nodeSpec{Job: "of the dead", TTL: ttl}
	c := startCluster(t, map[string]nodeSpec{"a": job, "b": job, "c": job}, "a", "b", "c")
	var leader *nodeProcess
	c.eventually("some node has the job", func() bool {
		for id, p := range c.running {
			if p.countReports("renewed") > 3 {
				leader = c.running[id]
				return true
			}
		}
		return false
	})
	makeLeader(t, c.client(), leader.id)
	var others []string
	for id := range c.running {
		if id != leader.id {
			others = append(others, id)
		}
	}
	renewals := startRenewing(t, c.client(others...), 15*time.Second, "kept 1", "kept 2", "kept 3")
	c.eventually("renewals", func() bool { return renewals.count() > 5 })

	killed := time.Now()
	c.kill(leader)
	if _, err := c.client(others...).Acquire(testContext(t), "first", "after the crash", ttl); err != nil {
		t.Fatal(err)
	}
	t.Logf("the first acquire returned %v after the crash", time.Since(killed).Round(time.Millisecond))

	renewal, _ := leader.lastReport("renewed")
	var next report
	c.eventually("another node has the job", func() bool {
		for _, id := range others {
			if r, ok := c.running[id].lastReport("acquired"); ok && r.Token > renewal.Token {
				next = r
				return true
			}
		}
		return false
	})
	after := time.Since(time.Unix(0, renewal.Sent))
	t.Logf("the dead owner's name was granted again %v after its last renewal, ttl %v", after.Round(time.Millisecond), ttl)
	if after < ttl {
		t.Errorf("G3: %q was granted again %v after its renewal with ttl %v", job.Job, after, ttl)
	}
	if after > ttl+waitLimit/2 {
		timing.Errorf(t, "%q was granted again only %v after its renewal with ttl %v", job.Job, after, ttl)
	}
	if next.Token <= renewal.Token {
		t.Errorf("G2: token %d after %d", next.Token, renewal.Token)
	}
	before := renewals.count()
	c.eventually("renewals", func() bool { return renewals.count() > before+5 })
	renewals.stop()
	t.Logf("%d renewals meanwhile, the longest took %v", renewals.renewalCount, renewals.longestRenewal.Round(time.Millisecond))
}

// G5: acknowledged grants survive a simultaneous kill of all nodes, and tokens keep increasing.
func TestProcesses_AllAreKilled(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil, "a", "b", "c")
	cl := c.client()
	var mu sync.Mutex
	granted := map[string]lease.Grant{}
	ctx, stop := context.WithCancel(testContext(t))
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for j := 0; ctx.Err() == nil; j++ {
				g, err := cl.Acquire(ctx, fmt.Sprint("job ", i, " ", j), "owner", time.Hour)
				if err == nil {
					mu.Lock()
					granted[g.Name] = g
					mu.Unlock()
				}
			}
		})
	}
	c.eventually("some grants", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(granted) > 200
	})
	for _, p := range []*nodeProcess{c.running["a"], c.running["b"], c.running["c"]} {
		c.kill(p) // while acquires are in flight
	}
	stop()
	wg.Wait()

	c.startAll("a", "b", "c")
	records, err := cl.List(testContext(t), "job ")
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]lease.Record{}
	highest := uint64(0)
	for _, r := range records {
		found[r.Name] = r
		highest = max(highest, r.Token)
	}
	for name, g := range granted {
		if r := found[name]; r.Token != g.Token || r.Owner != g.Owner {
			t.Errorf("G5: %q was granted with token %d; after the crash the lease is %+v", name, g.Token, r)
		}
	}
	t.Logf("%d acknowledged grants, %d records", len(granted), len(records))
	g, err := cl.Acquire(testContext(t), "next", "owner", time.Minute)
	if err != nil || g.Token <= highest {
		t.Errorf("G2: token %d after %d, %v", g.Token, highest, err)
	}
}

// Cases 1 and 21: the leader freezes for longer than the TTL of its grants, while another node takes over and
// renews them. When it resumes, it expires no grant, and its own grant has ended by its own clock.
func TestProcesses_LeaderFreezes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	const ttl = 3 * time.Second
	job := nodeSpec{Job: "of the frozen", TTL: ttl}
	c := startCluster(t, map[string]nodeSpec{"a": job}, "a", "b", "c")
	frozen := c.running["a"]
	c.eventually("the job is held", func() bool { return frozen.countReports("renewed") > 0 })
	cl := c.client("b", "c")
	makeLeader(t, cl, "a")
	renewals := startRenewing(t, cl, 10*time.Second, "kept")
	frozen.Freeze()
	old, _ := frozen.lastReport("renewed")
	g, err := cl.AcquireWait(testContext(t), job.Job, "successor", ttl)
	if err != nil {
		t.Fatal(err)
	}
	if after := time.Since(time.Unix(0, old.Sent)); after < ttl {
		t.Errorf("G3: granted to another %v after a renewal with ttl %v", after, ttl)
	}
	if g.Token <= old.Token {
		t.Errorf("G2: token %d after %d", g.Token, old.Token)
	}
	frozen.Thaw()
	c.eventually("the frozen holder reports that its grant is lost", func() bool { return frozen.countReports("lost") > 0 })
	for _, r := range frozen.allReports() {
		if r.What == "renewed" && r.Sent > old.Sent+ttl.Nanoseconds() {
			t.Errorf("G4: the frozen holder renewed after its ttl: %+v", r)
		}
	}
	for range 10 {
		g, err = keepLease(testContext(t), t, cl, g)
		if err != nil {
			t.Fatalf("the successor lost its grant: %v", err)
		}
	}
	before := renewals.count()
	c.eventually("renewals", func() bool { return renewals.count() > before+10 })
	renewals.stop()
}

// G3: a restarted process reacquires its lease, but not before the TTL has passed, because it cannot know that its
// predecessor has stopped acting on it.
func TestProcesses_RestartWaitsForItsOwnTTL(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	const ttl = 5 * time.Second
	c := startCluster(t, map[string]nodeSpec{"a": {Job: "own", TTL: ttl}}, "a", "b", "c")
	p := c.running["a"]
	c.eventually("the job is held", func() bool { return p.countReports("acquired") > 0 })
	first, _ := p.lastReport("acquired")
	c.kill(p)
	c.startAll("a")
	again := c.running["a"]
	c.eventually("the job is held again", func() bool { return again.countReports("acquired") > 0 })
	after := time.Since(time.Unix(0, first.Sent))
	second, _ := again.lastReport("acquired")
	if second.Token <= first.Token || second.Owner == first.Owner {
		t.Errorf("first %+v, then %+v: want a larger token and another owner", first, second)
	}
	if after < lease.Shorter(ttl) {
		t.Errorf("held again %v after the first acquire was sent, want at least %v", after, ttl)
	}
}
