package overload

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/timing"
)

var fullSize = flag.Bool("overload.full", false, "run every load at full size, and check the latency of renewals")

var loadOtherCluster = flag.Bool("overload.bystander", false, "load a second cluster instead, to measure the effect of the shared machine alone")

var prebuiltProgram = flag.String("overload.program", "", "path of a raftlease binary to test instead of building one")

// Limits that must hold under every load. In addition, no load may cause a lost lease, an election or a crash.
const (
	maxRenewalP99        = 500 * time.Millisecond // the 99th percentile of renewal latency
	maxMemoryMiB         = 1024                   // the memory of one node, at any time
	maxRetainedMemoryMiB = 50                     // the growth of a node's memory that remains after the loads
)

// minLatencySamples is the lowest number of renewals from which a 99th percentile is computed.
const minLatencySamples = 1000

// programPath is the path of the raftlease command.
var programPath string

func TestMain(m *testing.M) {
	process.RunIfChild(holderSpecEnv, runHolders)
	os.Setenv("GORACE", "atexit_sleep_ms=10 "+os.Getenv("GORACE")) // otherwise each process takes a second to exit
	flag.Parse()
	if testing.Short() { // every test here needs the command, which is slow to build
		return
	}
	programPath = *prebuiltProgram
	if programPath != "" {
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "overload")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	programPath, err = process.BuildIn(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// attack is one kind of hostile load on a member. run receives fullSize with -overload.full, and shortSize otherwise.
// Each attack defines what its size counts.
type attack struct {
	name                string
	run                 func(t testing.TB, c *cluster, to *node, size int)
	shortSize, fullSize int
}

var attacks = []attack{
	{"huge term jumps", sendHugeTerms, 1, 1},
	{"invalid entries and configurations", sendInvalidEntries, 1, 1},
	{"huge declared lengths", sendHugeLengths, 4, 256},
	{"compressed bombs", sendCompressionBombs, 8, 512},
	{"large and deep JSON", sendHugeBodies, 4, 64},
	{"connections that stall", openStalledConns, 500, 5000},
	{"more connections than the limit", openIdleConns, 100, 8000},
	{"slowloris", sendHeadersSlowly, 50, 2000},
	{"TLS at a plain port", sendTLSToPlainPort, 5, 1000},
	{"reset streams and endless headers", floodWithResetsAndContinuations, 2000, 100000},
	{"requests with a forbidden header", sendForbiddenHeaders, 4, 3000},
	{"links that are flooded", floodLinksWithRefusedRenewals, 1000, 100000},
	{"links that hold and flood", floodPriorityLinksWithPings, 4, 500},
	{"valid renewals over HTTP", floodWithValidRenewals, 2, 200},
	{"acquires of a lease by its holder", floodWithRepeatedAcquires, 2, 200},
	{"renewals that have expired", floodWithTimedOutRenewals, 2, 2000},
	{"renewals in pipelines", floodWithPipelinedRenewals, 4, 1000},
	{"renewals on thousands of connections", floodWithSequentialRenewals, 8, 3500},
	{"full batches of renewals", floodWithFullBatches, 8, 1000},
	{"short batches of renewals", floodWithShortBatches, 8, 1000},
	{"forged discovery probes", sendForgedProbes, 50, 1000},
	{"members that come and go", addAndRemoveMembers, 2, 500},
	{"waiters", queueWaitersOverLink, 300, 20000},
	{"waiters over HTTP", queueWaitersOverHTTP, 100, 20000},
	{"lists of many names", floodWithListsOfManyNames, 8, 1000},
	{"long lists", floodWithLargeListCalls, 8, 1000},
	{"watchers that never read", openStalledWatches, 50, 2000},
	{"data", storeData, 40, 2000},
}

// attacksThatStoreData names the attacks that write data which a node legitimately keeps: in the leases, in the log and
// for watchers. The memory baseline is measured again before each of them.
var attacksThatStoreData = map[string]bool{"long lists": true, "data": true}

// No load costs a holder its lease, causes an election, stops a node or fills its memory.
func TestAttacks(t *testing.T) { runAttacks(t, clusterCredentials{}, attacks) }

// This load runs on a cluster of its own, because it makes a node start tens of thousands of goroutines. Go never frees
// their descriptors, which would use up most of maxRetainedMemoryMiB and leave little for the other loads.
func TestAttacks_UnreadResponses(t *testing.T) {
	runAttacks(t, clusterCredentials{}, []attack{{"small responses that are never read", leaveResponsesUnread, 1, 16}})
}

// runAttacks runs the attacks one after the other against a cluster with these credentials.
func runAttacks(t *testing.T, k clusterCredentials, attacks []attack) {
	jobs := holderSpec{N: 100, TTL: 5 * time.Second, Credentials: k.client, Probe: 10 * time.Millisecond}
	if !*fullSize {
		t.Parallel()
		jobs.N, jobs.TTL, jobs.Probe = 30, 15*time.Second, 100*time.Millisecond
	}
	c := startCluster(t, k.node)
	c.startHolders(jobs)
	target := c
	if *loadOtherCluster {
		target = startCluster(t, k.node)
		jobs.Probe = 0
		target.startHolders(jobs)
	}
	target.credentials = k
	if *fullSize { // the latency limit applies only to established connections, which have priority
		c.eventually("all clients have connected and renewed", func() bool { return c.holders.sampleCount() >= minLatencySamples })
	}
	before := c.memoryMiB()
	for _, a := range attacks {
		if attacksThatStoreData[a.name] {
			before = c.awaitMemoryRecovery(before)
		}
		t.Run(a.name, func(t *testing.T) { c.forSubtest(t).checkWithstands(a, target.forSubtest(t)) })
	}
	c.awaitMemoryRecovery(before)
}

// memoryRecoveryTimeout is long because an idle Go process collects its garbage only every two minutes, and returns the
// memory to the system after that.
const memoryRecoveryTimeout = 10 * time.Minute

// awaitMemoryRecovery waits until the memory of every member is at most maxRetainedMemoryMiB above its value in before.
// It returns the current memory of each member.
func (c *cluster) awaitMemoryRecovery(before map[string]int) map[string]int {
	defer func() { c.t.Logf("memory was %v, and is %v MiB", before, c.memoryMiB()) }()
	poll.Every(time.Second, memoryRecoveryTimeout)(c.t, fmt.Sprintf("memory of %v MiB comes back from %v", before, c.memoryMiB()), func() bool {
		for id, n := range c.nodes {
			if n.memoryMiB() > before[id]+maxRetainedMemoryMiB {
				return false
			}
		}
		return true
	})
	return c.memoryMiB()
}

// forSubtest returns a copy of c for use in a subtest.
func (c cluster) forSubtest(t testing.TB) *cluster {
	c.t = t
	return &c
}

// checkWithstands runs the attack a against the leader of target and then against a follower, and checks that c stays
// within all limits. With -overload.full, it repeats the attack until minLatencySamples renewals have been timed.
func (c *cluster) checkWithstands(a attack, target *cluster) {
	t, size := c.t, a.shortSize
	if *fullSize {
		size = a.fullSize
	}
	_, _, term := c.leaderAndFollower()
	leader, follower, _ := target.leaderAndFollower()
	c.holders.takeStats()
	peak := target.watchMemory()
	defer peak()
	began, rounds := time.Now(), 0
	for ; rounds == 0 || (*fullSize && c.holders.sampleCount() < minLatencySamples && time.Since(began) < waitTimeout); rounds++ {
		a.run(t, target, leader, size)
		a.run(t, target, follower, size)
	}
	c.awaitRenewals(t)
	p99, worst, n, lost := c.holders.takeStats()
	t.Logf("%d rounds in %v; peak memory %d MiB; %d renewals, p99 %v, longest %v",
		rounds, time.Since(began).Round(time.Millisecond), peak(), n, p99.Round(time.Millisecond), worst.Round(time.Millisecond))
	if len(lost) > 0 { // holderStats has already failed the test, unless the renewals were late
		timing.Errorf(t, "%d holders lost their leases, the first: %v", len(lost), lost[0])
	}
	for id, n := range c.nodes {
		if n.Exited() {
			t.Fatalf("node %s has exited", id)
		}
	}
	if _, _, now := c.leaderAndFollower(); now != term {
		timing.Errorf(t, "the term is %d, and was %d", now, term)
	}
	if peak() > maxMemoryMiB {
		t.Errorf("a node used %d MiB, want at most %d", peak(), maxMemoryMiB)
	}
	if *fullSize && p99 >= maxRenewalP99 {
		t.Errorf("the 99th percentile of renewals is %v, want less than %v", p99, maxRenewalP99)
	}
}
