//go:build unix

package cluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

var (
	chaosRounds = flag.Int("chaos.rounds", 12, "number of faults to inject into real processes")
	chaosSeed   = flag.Uint64("chaos.seed", 0, "seed of the faults; overrides RAFTLEASE_SEED")
)

// chaosTTL is the TTL of the contended leases.
const chaosTTL = 2 * time.Second

// chaos kills and freezes node processes, and cuts and slows their links, while holders in them compete for a few
// names.
type chaos struct {
	*processCluster
	rng           *rand.Rand
	anyNodeClient *client.Client
	nodeClients   map[string]*client.Client // by node ID, a client that reaches only that node
	ids           []string
	faultCounts   map[string]int
	keptGrants    []lease.Grant // acknowledged grants that outlast the test
	holds         []oracle.Hold // the holds of processes that have exited
	freezes       freezeCounts
	longestOutage time.Duration // the longest time from a fault to the next grant
}

// freezeCounts counts the results of each holder's first check after a freeze that outlasted its grant.
type freezeCounts struct{ lost, stillValid int }

// G1–G5, cases 1, 4, 21: with real processes, disks and sockets, nodes are killed (also all at once) and
// partitioned, and leaders and holders are frozen for longer than the TTL.
func TestProcesses_Chaos(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	seed := seed.Or(t, *chaosSeed)
	job := nodeSpec{Contended: []string{"fight-0", "fight-1", "fight-2"}, TTL: chaosTTL}
	ids := []string{"a", "b", "c"}
	l := newLinks(t, ids...)
	p := startClusterOn(t, l, l.addrs, map[string]nodeSpec{"a": job, "b": job, "c": job})
	c := &chaos{
		processCluster: p, rng: rand.New(rand.NewPCG(seed, 1)), anyNodeClient: p.client(), ids: ids, faultCounts: map[string]int{},
		nodeClients: map[string]*client.Client{},
	}
	faults := []struct {
		name string
		does func()
	}{
		{"kill the leader", func() { c.killAndRestart(c.leader()) }},
		{"kill a node", func() { c.killAndRestart(c.randomNode()) }},
		{"kill all", func() { c.killAndRestart(c.ids...) }},
		{"freeze the leader", func() { c.freezeAndThaw(c.leader()) }},
		{"freeze a node", func() { c.freezeAndThaw(c.randomNode()) }},
		{"freeze the leader and another", func() { c.freezeAndThaw(c.leader(), c.randomNode()) }},
		{"cut off the leader", func() { c.cutOff(c.leader()) }},
		{"cut off a node", func() { c.cutOff(c.randomNode()) }},
		{"cut the leader's links one way", func() { c.cutOneWay(c.leader()) }},
		{"cut one way of one link", func() { c.cutOnePath(c.randomNode()) }},
		{"flapping links", func() { c.flapLinks(c.randomNode()) }},
		{"slow links", func() { c.slowDownLinks(c.randomNode()) }},
	}
	for i := range *chaosRounds {
		f := faults[(i+int(seed%12))%len(faults)] // inject every kind equally often
		c.faultCounts[f.name]++
		f.does()
		c.requireGrant(fmt.Sprint("kept ", i))
		if t.Failed() {
			t.Fatalf("round %d: %s", i, f.name)
		}
		if (i+1)%50 == 0 {
			t.Logf("%d rounds: %v", i+1, c.faultCounts)
		}
	}
	c.checkKeptGrants()
	for _, id := range ids {
		c.collectReports(c.running[id])
	}
	for _, err := range oracle.CheckHolds(c.holds) {
		t.Error(err)
	}
	if c.freezes.stillValid > 0 {
		t.Errorf("G4: %d of %d grants passed their first check after a freeze past the deadline", c.freezes.stillValid, c.freezes.stillValid+c.freezes.lost)
	}
	t.Logf("seed %d: %v; %d holds, %d grants kept, %d grants correctly lost in a freeze; granted again after at most %v",
		seed, c.faultCounts, len(c.holds), len(c.keptGrants), c.freezes.lost, c.longestOutage.Round(time.Millisecond))
}

// clientOf returns a client that can reach only the node with this ID.
func (c *chaos) clientOf(id string) *client.Client {
	if c.nodeClients[id] == nil {
		c.nodeClients[id] = c.client(id)
	}
	return c.nodeClients[id]
}

func (c *chaos) randomNode() string { return c.ids[c.rng.IntN(len(c.ids))] }

// randomDuration returns a random duration in [low, high).
func (c *chaos) randomDuration(low, high time.Duration) time.Duration {
	return low + time.Duration(c.rng.Int64N(int64(high-low)))
}

// leader waits for a leader and returns its node ID.
func (c *chaos) leader() (id string) {
	c.t.Helper()
	c.eventually("a node leads", func() bool {
		s, err := c.anyNodeClient.Status(testContext(c.t), "")
		id = s.Leader
		return err == nil && id != ""
	})
	return id
}

// killAndRestart kills nodes simultaneously, and restarts them after a random delay.
func (c *chaos) killAndRestart(ids ...string) {
	var wg sync.WaitGroup
	for _, id := range ids {
		wg.Go(c.running[id].Kill)
	}
	wg.Wait()
	for _, id := range ids {
		c.collectReports(c.running[id])
	}
	if len(ids) == 1 {
		c.requireGrant("")
	}
	c.wait(c.randomDuration(0, chaosTTL))
	c.startAll(ids...)
}

// freezeAndThaw freezes nodes with SIGSTOP for up to twice the TTL, and then resumes them.
func (c *chaos) freezeAndThaw(ids ...string) {
	slices.Sort(ids)
	ids = slices.Compact(ids)
	for _, id := range ids {
		c.running[id].Freeze()
	}
	c.wait(c.randomDuration(chaosTTL/4, 2*chaosTTL))
	for _, id := range ids {
		c.running[id].Thaw()
	}
}

// wait lets a fault last for d. No assertion depends on the duration.
func (c *chaos) wait(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
}

// requireGrant waits until the cluster grants name, and remembers the grant for checkKeptGrants. If name is empty,
// it acquires a short probe lease instead.
func (c *chaos) requireGrant(name string) {
	c.t.Helper()
	began := time.Now()
	ttl := time.Hour
	if name == "" {
		name, ttl = "probe", time.Second
	}
	var g lease.Grant
	c.eventually("a grant", func() (ok bool) {
		var err error
		g, err = c.anyNodeClient.AcquireWait(testContext(c.t), name, "the test", ttl)
		return err == nil
	})
	c.longestOutage = max(c.longestOutage, time.Since(began))
	if ttl == time.Hour {
		c.keptGrants = append(c.keptGrants, g)
	}
}

// checkKeptGrants checks that every acknowledged long-lived grant still exists (G5).
func (c *chaos) checkKeptGrants() {
	c.t.Helper()
	records, err := c.anyNodeClient.List(testContext(c.t), "kept ")
	if err != nil {
		c.t.Fatal(err)
	}
	byName := map[string]lease.Record{}
	for _, r := range records {
		byName[r.Name] = r
	}
	for _, g := range c.keptGrants {
		if r := byName[g.Name]; r.Token != g.Token || r.Owner != g.Owner {
			c.t.Errorf("G5: %q was granted with token %d, but the lease is now %+v", g.Name, g.Token, r)
		}
	}
}

// collectReports adds the holds and freeze results that p has reported to the totals in c.
func (c *chaos) collectReports(p *nodeProcess) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.holds = append(c.holds, p.holds...)
	for _, r := range p.reports {
		switch r.What {
		case "lost in a freeze":
			c.freezes.lost++
		case "good after a freeze":
			c.freezes.stillValid++
		}
	}
}
