package hostile

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

var full = flag.Bool("hostile.full", false, "run every load at full size, and check the latency of renewals")

var bystander = flag.Bool("hostile.bystander", false, "load a second cluster instead, to measure the effect of the shared machine alone")

var prebuilt = flag.String("hostile.program", "", "path of a raftlease binary to test instead of building one")

// The bounds that hold under every load, besides no lost lease, no election and no crash.
const (
	maxP99    = 500 * time.Millisecond // of renewals
	maxMemory = 1024                   // MiB of one node, at any time
	maxKept   = 50                     // MiB that a node has not returned after the loads
)

// samples is the least number of renewals from which a 99th percentile is taken.
const samples = 1000

// program is the path of the program that users run.
var program string

func TestMain(m *testing.M) {
	if spec := os.Getenv(holdEnv); spec != "" {
		if err := work(spec); err != nil {
			fmt.Fprintln(os.Stderr, "holders:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // else each process takes a second to end
	flag.Parse()
	if testing.Short() { // every test here needs the command, which is slow to build
		return
	}
	if program = *prebuilt; program != "" {
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "hostile")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	program = filepath.Join(dir, "raftlease")
	if out, err := exec.Command("go", "build", "-o", program, "github.com/raftlease/raftlease/cmd/raftlease").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build: %v: %s", err, out)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// attack is one way to hurt a member. size is how much of it there is: its meaning is the attack's.
type attack struct {
	name        string
	run         func(t testing.TB, c *cluster, to *node, size int)
	short, full int
}

var attacks = []attack{
	{"terms that leap", terms, 1, 1},
	{"entries and configurations that make no sense", entries, 1, 1},
	{"lengths without end", lengths, 4, 256},
	{"compressed bombs", bombs, 8, 512},
	{"large and deep JSON", bodies, 4, 64},
	{"connections that stall", stalls, 500, 5000},
	{"more connections than a node takes", idlers, 100, 8000},
	{"slowloris", slowloris, 50, 2000},
	{"TLS at a plain port", hellos, 5, 1000},
	{"streams that are reset, and headers without end", frames, 2000, 100000},
	{"requests with a forbidden header", forbidden, 4, 3000},
	{"links that are flooded", links, 1000, 100000},
	{"links that hold and flood", holdingLinks, 4, 500},
	{"valid renewals over HTTP", ownRenewals, 2, 200},
	{"acquires of a lease by its holder", ownAcquires, 2, 200},
	{"renewals that have expired", expired, 2, 2000},
	{"renewals in pipelines", pipelines, 4, 1000},
	{"renewals on thousands of connections", loops, 8, 3500},
	{"full batches of renewals", batches, 8, 1000},
	{"short batches of renewals", shortBatches, 8, 1000},
	{"members that are none", strangers, 50, 1000},
	{"members that come and go", churn, 2, 500},
	{"waiters", crowd, 300, 20000},
	{"waiters over HTTP", crowdOverHTTP, 100, 20000},
	{"lists of many names", listsOfNames, 8, 1000},
	{"long lists", lists, 8, 1000},
	{"watchers that never read", watchers, 50, 2000},
	{"data", hoard, 40, 2000},
}

// storing are the attacks from which on memory is counted anew. They put data, which a node rightly keeps:
// in the leases, in the log and for watchers.
var storing = map[string]bool{"long lists": true, "data": true}

// No load costs a holder its lease, causes an election, stops a node or fills its memory.
func TestAttacks(t *testing.T) { besiege(t, keys{}, attacks) }

// This load has a cluster of its own. Go never frees the descriptors of its tens of thousands of
// goroutines, which would use up most of maxKept for the other loads.
func TestAttacks_UnreadResponses(t *testing.T) {
	besiege(t, keys{}, []attack{{"small responses that are never read", unreadResponses, 1, 16}})
}

// besiege does the attacks, one after the other, to a cluster with these keys.
func besiege(t *testing.T, k keys, attacks []attack) {
	jobs := crew{N: 100, TTL: 5 * time.Second, Proof: k.client, Probe: 10 * time.Millisecond}
	if !*full {
		t.Parallel()
		jobs.N, jobs.TTL, jobs.Probe = 30, 15*time.Second, 100*time.Millisecond
	}
	c := start(t, k.node)
	c.hold(jobs)
	target := c
	if *bystander {
		target = start(t, k.node)
		jobs.Probe = 0
		target.hold(jobs)
	}
	target.keys = k
	if *full { // the bound is for established holders: a new connection has no priority yet
		c.eventually("all clients have connected and renewed", func() bool { return c.holders.seen() >= samples })
	}
	before := c.memory()
	for _, a := range attacks {
		if storing[a.name] {
			before = c.recovers(before)
		}
		t.Run(a.name, func(t *testing.T) { c.in(t).withstands(a, target.in(t)) })
	}
	c.recovers(before)
}

// recovers waits until no member has maxKept more than before, and returns what they have then.
func (c *cluster) recovers(before map[string]int) map[string]int {
	defer func() { c.t.Logf("memory was %v, and is %v MiB", before, c.memory()) }()
	c.eventually(fmt.Sprintf("memory of %v MiB comes back from %v", before, c.memory()), func() bool {
		for id, n := range c.nodes {
			if n.memory() > before[id]+maxKept {
				return false
			}
		}
		return true
	})
	return c.memory()
}

// in returns c for use in a subtest.
func (c cluster) in(t testing.TB) *cluster {
	c.t = t
	return &c
}

// withstands lets a be done to the leader of target, and then to a follower. With full force it is
// repeated until enough renewals were timed.
func (c *cluster) withstands(a attack, target *cluster) {
	t, size := c.t, a.short
	if *full {
		size = a.full
	}
	_, _, term := c.roles()
	leader, follower, _ := target.roles()
	c.holders.look()
	peak := target.watchMemory()
	defer peak()
	began, rounds := time.Now(), 0
	for ; rounds == 0 || *full && c.holders.seen() < samples && time.Since(began) < patience; rounds++ {
		a.run(t, target, leader, size)
		a.run(t, target, follower, size)
	}
	c.renew(t)
	p99, worst, n, lost := c.holders.look()
	t.Logf("%d rounds in %v; peak memory %d MiB; %d renewals, p99 %v, longest %v",
		rounds, time.Since(began).Round(time.Millisecond), peak(), n, p99.Round(time.Millisecond), worst.Round(time.Millisecond))
	if len(lost) > 0 {
		t.Fatalf("%d holders lost their leases, the first: %v", len(lost), lost[0])
	}
	for id, n := range c.nodes {
		if !n.alive() {
			t.Fatalf("node %s has ended", id)
		}
	}
	if _, _, now := c.roles(); now != term {
		t.Errorf("the term is %d, and was %d", now, term)
	}
	if peak() > maxMemory {
		t.Errorf("a node used %d MiB, want at most %d", peak(), maxMemory)
	}
	if *full && p99 >= maxP99 {
		t.Errorf("the 99th percentile of renewals is %v, want less than %v", p99, maxP99)
	}
}
