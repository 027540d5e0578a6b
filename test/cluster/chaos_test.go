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
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/cluster/oracle"
)

var (
	chaosRounds = flag.Int("chaos.rounds", 12, "faults of real processes")
	chaosSeed   = flag.Uint64("chaos.seed", 0, "draws the faults; 0 takes a random seed")
)

// chaosTTL is that of what is fought for.
const chaosTTL = 2 * time.Second

// chaos kills and freezes nodes that are processes, and cuts and slows their
// links, while holders in them fight for a few names.
type chaos struct {
	*processes
	rng     *rand.Rand
	all     *client.Client
	only    map[string]*client.Client // of one node each
	ids     []string
	rounds  map[string]int
	kept    []lease.Grant // that were acknowledged, and last longer than the test
	holds   []oracle.Hold // of processes that are no more
	freezes freezes
	longest time.Duration // until something was granted after a fault
}

// freezes are of holders, past the end of their grants.
type freezes struct{ lost, believed int }

// G1–G5, cases 1, 4, 21: real processes, disks and sockets; nodes are killed, all
// at once too, frozen, leaders and holders, for longer than the ttl, and cut off.
func TestProcesses_Chaos(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	seed := *chaosSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	job := program{Fight: []string{"fight-0", "fight-1", "fight-2"}, TTL: chaosTTL}
	ids := []string{"a", "b", "c"}
	l := newLinks(t, ids...)
	p := startOn(t, l, l.addrs, map[string]program{"a": job, "b": job, "c": job})
	c := &chaos{
		processes: p, rng: rand.New(rand.NewPCG(seed, 1)), all: p.client(), ids: ids, rounds: map[string]int{},
		only: map[string]*client.Client{},
	}
	faults := []struct {
		name string
		does func()
	}{
		{"kill the leader", func() { c.killSome(c.leader()) }},
		{"kill a node", func() { c.killSome(c.any()) }},
		{"kill all", func() { c.killSome(c.ids...) }},
		{"freeze the leader", func() { c.freezeSome(c.leader()) }},
		{"freeze a node", func() { c.freezeSome(c.any()) }},
		{"freeze the leader and another", func() { c.freezeSome(c.leader(), c.any()) }},
		{"cut off the leader", func() { c.cutOff(c.leader()) }},
		{"cut off a node", func() { c.cutOff(c.any()) }},
		{"cut the leader's links one way", func() { c.cutOneWay(c.leader()) }},
		{"cut one way of one link", func() { c.cutOne(c.any()) }},
		{"flapping links", func() { c.flap(c.any()) }},
		{"slow links", func() { c.slow(c.any()) }},
	}
	for i := range *chaosRounds {
		f := faults[(i+int(seed%12))%len(faults)] // each kind as often
		c.rounds[f.name]++
		f.does()
		c.progress(fmt.Sprint("kept ", i))
		if t.Failed() {
			t.Fatalf("round %d: %s; again with -chaos.seed=%d", i, f.name, seed)
		}
		if (i+1)%50 == 0 {
			t.Logf("%d rounds: %v", i+1, c.rounds)
		}
	}
	c.acknowledged()
	for _, id := range ids {
		c.gather(c.run[id])
	}
	for _, err := range oracle.CheckHolds(c.holds) {
		t.Error(err)
	}
	if c.freezes.believed > 0 {
		t.Errorf("G4: %d of %d first looks after a freeze past the end were good", c.freezes.believed, c.freezes.believed+c.freezes.lost)
	}
	t.Logf("seed %d: %v; %d holds, %d grants kept, %d first looks after a freeze past the end, all lost; granted again after at most %v",
		seed, c.rounds, len(c.holds), len(c.kept), c.freezes.lost, c.longest.Round(time.Millisecond))
}

// at returns a client of one node.
func (c *chaos) at(id string) *client.Client {
	if c.only[id] == nil {
		c.only[id] = c.client(id)
	}
	return c.only[id]
}

func (c *chaos) any() string { return c.ids[c.rng.IntN(len(c.ids))] }

// between draws a duration.
func (c *chaos) between(least, most time.Duration) time.Duration {
	return least + time.Duration(c.rng.Int64N(int64(most-least)))
}

// leader returns the id of the node that leads.
func (c *chaos) leader() (id string) {
	c.t.Helper()
	c.eventually("a node leads", func() bool {
		s, err := c.all.Status(testContext(c.t), "")
		id = s.Leader
		return err == nil && id != ""
	})
	return id
}

// killSome kills nodes at once, and starts them again some time later.
func (c *chaos) killSome(ids ...string) {
	var wg sync.WaitGroup
	for _, id := range ids {
		p := c.run[id]
		wg.Go(func() {
			_ = p.cmd.Process.Kill()
			<-p.done
		})
	}
	wg.Wait()
	for _, id := range ids {
		c.gather(c.run[id])
	}
	if len(ids) == 1 {
		c.progress("")
	}
	c.wait(c.between(0, chaosTTL))
	c.startAll(ids...)
}

// freezeSome stops nodes for up to twice the ttl.
func (c *chaos) freezeSome(ids ...string) {
	slices.Sort(ids)
	ids = slices.Compact(ids)
	for _, id := range ids {
		c.freeze(c.run[id])
	}
	c.wait(c.between(chaosTTL/4, 2*chaosTTL))
	for _, id := range ids {
		c.thaw(c.run[id])
	}
}

// wait lets a fault last. Nothing that is tested depends on how long.
func (c *chaos) wait(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
}

// progress demands that something is granted, and keeps it unless name is empty.
func (c *chaos) progress(name string) {
	c.t.Helper()
	began := time.Now()
	ttl := time.Hour
	if name == "" {
		name, ttl = "probe", time.Second
	}
	var g lease.Grant
	c.eventually("a grant", func() (ok bool) {
		var err error
		g, err = c.all.AcquireWait(testContext(c.t), name, "the test", ttl)
		return err == nil
	})
	c.longest = max(c.longest, time.Since(began))
	if ttl == time.Hour {
		c.kept = append(c.kept, g)
	}
}

// acknowledged looks for every grant that lasts (G5).
func (c *chaos) acknowledged() {
	c.t.Helper()
	records, err := c.all.List(testContext(c.t), "kept ")
	if err != nil {
		c.t.Fatal(err)
	}
	there := map[string]lease.Record{}
	for _, r := range records {
		there[r.Name] = r
	}
	for _, g := range c.kept {
		if r := there[g.Name]; r.Token != g.Token || r.Owner != g.Owner {
			c.t.Errorf("G5: %q was granted with token %d, there is %+v", g.Name, g.Token, r)
		}
	}
}

// gather takes over what the holders in p have said.
func (c *chaos) gather(p *process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.holds = append(c.holds, p.holds...)
	for _, r := range p.reports {
		switch r.What {
		case "lost in a freeze":
			c.freezes.lost++
		case "good after a freeze":
			c.freezes.believed++
		}
	}
}
