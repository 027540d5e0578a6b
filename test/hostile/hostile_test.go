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
	maxP99            = 500 * time.Millisecond // of renewals
	maxMemory         = 1024                   // MiB of one node, at any time
	maxRetainedMemory = 50                     // MiB that a node still retains after the loads
)

// minSamples is the lowest number of renewals from which a 99th percentile is computed.
const minSamples = 1000

// program is the path of the raftlease command.
var program string

func TestMain(m *testing.M) {
	if spec := os.Getenv(holdEnv); spec != "" {
		if err := runHolders(spec); err != nil {
			fmt.Fprintln(os.Stderr, "holders:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // otherwise each process takes a second to exit
	flag.Parse()
	if testing.Short() { // every test here needs the command, which is slow to build
		return
	}
	program = *prebuilt
	if program != "" {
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

// attack is one kind of hostile load on a member. Each attack defines the meaning of its size.
type attack struct {
	name        string
	run         func(t testing.TB, c *cluster, to *node, size int)
	short, full int
}

var attacks = []attack{
	{"huge term jumps", termJumps, 1, 1},
	{"invalid entries and configurations", invalidEntries, 1, 1},
	{"huge declared lengths", hugeLengths, 4, 256},
	{"compressed bombs", compressionBombs, 8, 512},
	{"large and deep JSON", hugeBodies, 4, 64},
	{"connections that stall", stalledConns, 500, 5000},
	{"more connections than the limit", idleConns, 100, 8000},
	{"slowloris", slowloris, 50, 2000},
	{"TLS at a plain port", tlsAtPlainPort, 5, 1000},
	{"reset streams and endless headers", resetsAndContinuations, 2000, 100000},
	{"requests with a forbidden header", forbiddenHeaders, 4, 3000},
	{"links that are flooded", floodedLinks, 1000, 100000},
	{"links that hold and flood", holdingLinks, 4, 500},
	{"valid renewals over HTTP", ownRenewals, 2, 200},
	{"acquires of a lease by its holder", ownAcquires, 2, 200},
	{"renewals that have expired", expiredRenewals, 2, 2000},
	{"renewals in pipelines", pipelinedRenewals, 4, 1000},
	{"renewals on thousands of connections", sequentialRenewals, 8, 3500},
	{"full batches of renewals", fullBatches, 8, 1000},
	{"short batches of renewals", shortBatches, 8, 1000},
	{"forged discovery probes", forgedProbes, 50, 1000},
	{"members that come and go", memberChurn, 2, 500},
	{"waiters", manyWaiters, 300, 20000},
	{"waiters over HTTP", manyWaitersOverHTTP, 100, 20000},
	{"lists of many names", listsOfNames, 8, 1000},
	{"long lists", listsOfData, 8, 1000},
	{"watchers that never read", stalledWatchers, 50, 2000},
	{"data", storeData, 40, 2000},
}

// storesData names the attacks before which the memory baseline is measured again. They write data that a node
// legitimately keeps: in the leases, in the log and for watchers.
var storesData = map[string]bool{"long lists": true, "data": true}

// No load costs a holder its lease, causes an election, stops a node or fills its memory.
func TestAttacks(t *testing.T) { runAttacks(t, clusterCredentials{}, attacks) }

// This load has its own cluster. Go never frees the descriptors of its tens of thousands of goroutines, which would
// use up most of maxRetainedMemory for the other loads.
func TestAttacks_UnreadResponses(t *testing.T) {
	runAttacks(t, clusterCredentials{}, []attack{{"small responses that are never read", unreadResponses, 1, 16}})
}

// runAttacks runs the attacks one after the other against a cluster with these credentials.
func runAttacks(t *testing.T, k clusterCredentials, attacks []attack) {
	jobs := holderSpec{N: 100, TTL: 5 * time.Second, Credentials: k.client, Probe: 10 * time.Millisecond}
	if !*full {
		t.Parallel()
		jobs.N, jobs.TTL, jobs.Probe = 30, 15*time.Second, 100*time.Millisecond
	}
	c := startCluster(t, k.node)
	c.startHolders(jobs)
	target := c
	if *bystander {
		target = startCluster(t, k.node)
		jobs.Probe = 0
		target.startHolders(jobs)
	}
	target.credentials = k
	if *full { // the bound is for established holders: a new connection has no priority yet
		c.eventually("all clients have connected and renewed", func() bool { return c.holders.sampleCount() >= minSamples })
	}
	before := c.memory()
	for _, a := range attacks {
		if storesData[a.name] {
			before = c.awaitMemoryRecovery(before)
		}
		t.Run(a.name, func(t *testing.T) { c.forSubtest(t).checkWithstands(a, target.forSubtest(t)) })
	}
	c.awaitMemoryRecovery(before)
}

// awaitMemoryRecovery waits until no member uses over maxRetainedMemory more than before, and returns their memory.
func (c *cluster) awaitMemoryRecovery(before map[string]int) map[string]int {
	defer func() { c.t.Logf("memory was %v, and is %v MiB", before, c.memory()) }()
	c.eventually(fmt.Sprintf("memory of %v MiB comes back from %v", before, c.memory()), func() bool {
		for id, n := range c.nodes {
			if n.memory() > before[id]+maxRetainedMemory {
				return false
			}
		}
		return true
	})
	return c.memory()
}

// forSubtest returns a copy of c for use in a subtest.
func (c cluster) forSubtest(t testing.TB) *cluster {
	c.t = t
	return &c
}

// checkWithstands runs a against the leader of target, and then against a follower. At full size it repeats that
// until enough renewals have been timed.
func (c *cluster) checkWithstands(a attack, target *cluster) {
	t, size := c.t, a.short
	if *full {
		size = a.full
	}
	_, _, term := c.roles()
	leader, follower, _ := target.roles()
	c.holders.takeStats()
	peak := target.watchMemory()
	defer peak()
	began, rounds := time.Now(), 0
	for ; rounds == 0 || *full && c.holders.sampleCount() < minSamples && time.Since(began) < waitTimeout; rounds++ {
		a.run(t, target, leader, size)
		a.run(t, target, follower, size)
	}
	c.awaitRenewals(t)
	p99, worst, n, lost := c.holders.takeStats()
	t.Logf("%d rounds in %v; peak memory %d MiB; %d renewals, p99 %v, longest %v",
		rounds, time.Since(began).Round(time.Millisecond), peak(), n, p99.Round(time.Millisecond), worst.Round(time.Millisecond))
	if len(lost) > 0 {
		t.Fatalf("%d holders lost their leases, the first: %v", len(lost), lost[0])
	}
	for id, n := range c.nodes {
		if !n.alive() {
			t.Fatalf("node %s has exited", id)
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
