package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/lease"
)

// Options configures a run. Every field except Seed has a useful zero value.
type Options struct {
	Seed    uint64
	Nodes   int           // defaults to a random number: usually 3, sometimes 1 or 5; 5 for partial partitions
	Names   int           // the number of contended lease names; defaults to 3
	Workers int           // holders with a random workload in every process; defaults to 2
	Steady  int           // holders in every process that each keep their own lease for as long as they can
	Length  time.Duration // how long faults are injected; defaults to a minute
	Faults  []string      // the kinds of faults; nil draws some at random
	Logger  hclog.Logger  // the logger of the nodes; defaults to none

	// SteadyLoad adds 100 log entries per second, and makes one member distant and slow. Some runs with random faults
	// get it anyway.
	SteadyLoad bool

	// SnapshotEvery is the number of log entries between two snapshots. It defaults to 40, or to 4
	// in a run with the fault "diverged log". With SteadyLoad, it defaults to the snapshots of production.
	SnapshotEvery uint64
}

const (
	recoveryTimeout     = 60 * time.Second // virtual time within which the repaired cluster must work again
	historyCheckLimit   = 30 * time.Second // real time for the linearizability check of one name
	finalAcquireTimeout = 80 * time.Second // virtual time for a final acquire: the longest TTL, an election and a retry
)

// world is the state of one run.
type world struct {
	opts         Options
	began        time.Time
	leaseNames   []string
	network      *memnet.Network
	hosts        hostTable
	dns          *nameServer
	holdTrackers trackerSet
	replicas     replicaChecker
	tokens       tokenChecker
	goroutines   sync.WaitGroup // the simulation's own goroutines
	closingNodes sync.WaitGroup // goroutines that close nodes

	transfersInFlight   atomic.Int32 // leadership transfers that have been requested and have not returned
	failedTransferPause busyPeriod
	highLatency         busyPeriod   // active while a machine is further away than maxDistance, and for a while afterwards
	recentDiskStall     busyPeriod   // active while a node has withdrawn because of its disk, and for a while afterwards
	holdApplies         atomic.Bool  // the faults are held, and a majority is connected
	siteDistance        atomic.Int64 // the one-way delay between machines on different sites, as a time.Duration

	lateAcquires, orphanedGrants atomic.Int64 // see Result
	queuedPermits, queuedSets    atomic.Int64 // likewise

	registry *clustertest.Memory // nil in runs with a list of founders

	mu                 sync.Mutex // guards the fields up to largeSnapshotCount
	machineIDs         []string   // the machines of the cluster, initial ones first
	machines           map[string]*machine
	paths              map[[2]string]*path // keyed by source and destination host
	nameCounter        int                 // makes generated names unique
	lastGuest          string              // the ID of the most recent guest
	foreignNodeCount   int                 // running nodes of other clusters
	connectingClients  int                 // clients that have not yet received a response
	wipedMachine       *machine            // the machine that has lost its disk and not yet regained its vote
	addrCounter        int                 // makes new addresses unique
	requestedTransfers int                 // leadership transfers that harmless faults have requested
	harmlessOnly       bool                // the run has only harmless faults
	runEnding          bool                // the run is ending, so no process may start
	startErr           error               // the last error from opening a node

	processes          []*process      // all node and client processes started so far
	clusterForming     bool            // all disks were lost, and the next cluster is not complete yet
	diskLossTimes      []time.Duration // when all disks were lost
	holding            bool            // the repairs of holdable faults are held back
	heldRepairs        []func()        // those repairs, the oldest first
	inLargeSnapshot    bool            // a large snapshot is in progress
	largeSnapshotCount int             // the number of large snapshots so far

	faultRand   lockedRand // draws the faults and the workload
	latencyRand lockedRand // draws latencies; separate because the number of draws depends on scheduling

	resultsMu  sync.Mutex    // guards the fields below
	lastNow    time.Duration // the value that now returned last
	holds      []oracle.Hold
	ops        []oracle.Operation
	leasesLost int // leases that steady holders have lost
	violations []error
	trace      []string
}

// Run executes one simulation. Call it in its own testing/synctest bubble, and call [Result.CheckOracles]
// afterwards.
func Run(o Options) Result {
	w := newWorld(o)
	r := Result{Options: w.opts}
	if err := w.startCluster(); err != nil {
		w.reportViolation(err)
	} else {
		first := max(1, w.replicas.countLeaders())
		stopChecking := w.checkAvailability()
		if slices.Contains(w.opts.Faults, staleStandby) {
			w.outdateStandby()
		}
		if w.opts.SteadyLoad {
			w.failOverUnderLoad()
		}
		r.FaultsInjected = w.injectFaults()
		held := w.holdFaults()
		w.repairAll()
		r.AvailabilityChecks, r.Coverage = stopChecking()
		if held {
			r.Coverage.Tested[holdTime]++
		}
		r.Elections = w.checkProgress()
		if n := w.replicas.countLeaders() - first; w.expectsStableLeader() && n > w.requestedTransfers {
			w.reportViolation(fmt.Errorf("%d elections with nothing broken, but only %d requested transfers", n, w.requestedTransfers))
		}
	}
	w.shutDown()
	r.holds, r.ops, r.LeasesLost, r.Installs = w.holds, append(w.eraseOperations(), w.ops...), w.leasesLost, w.replicas.snapshotInstalls
	r.Holds, r.Operations = len(w.holds), len(w.ops)
	r.LateAcquires, r.OrphanedGrants = int(w.lateAcquires.Load()), int(w.orphanedGrants.Load())
	r.QueuedPermits, r.QueuedSets = int(w.queuedPermits.Load()), int(w.queuedSets.Load())
	r.Violations, r.Trace = w.violations, w.trace
	return r
}

func newWorld(o Options) *world {
	w := &world{
		began: time.Now(), network: memnet.New(), dns: newNameServer(), machines: map[string]*machine{},
		hosts:        hostTable{byAddr: map[string]string{}, refuseUntil: map[string]time.Time{}, clocks: map[string]*machineClock{}},
		paths:        map[[2]string]*path{},
		holdTrackers: trackerSet{highestReleasedToken: map[ownerKey]uint64{}},
		tokens:       tokenChecker{eras: []era{{}}},
		faultRand:    lockedRand{rng: rand.New(rand.NewPCG(o.Seed, 1))}, latencyRand: lockedRand{rng: rand.New(rand.NewPCG(o.Seed, 2))},
	}
	set := func(v *int, def int) {
		if *v == 0 {
			*v = def
		}
	}
	set(&o.Names, 3)
	set(&o.Workers, 2)
	if o.Length == 0 {
		o.Length = time.Minute
	}
	o.Length += lease.DefaultTTL // it counts from the first start, after which the cluster waits that long
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	if o.Faults == nil {
		o.Faults = w.drawFaultKinds()
		drawSteadyLoad(&o)
	}
	if slices.Contains(o.Faults, "partial partition") {
		set(&o.Nodes, 5)
	}
	set(&o.Nodes, []int{1, 3, 3, 3, 3, 3, 3, 3, 3, 5}[w.faultRand.rng.IntN(10)])
	if o.SnapshotEvery == 0 && !o.SteadyLoad {
		o.SnapshotEvery = defaultSnapshotEvery
		if slices.Contains(o.Faults, "diverged log") {
			o.SnapshotEvery = frequentSnapshotEvery
		}
	}
	if w.faultRand.rng.IntN(2) == 0 && !slices.Contains(o.Faults, staleStandby) { // that fault changes the list of founders
		w.registry = clustertest.NewMemory(o.Seed)
	}
	w.harmlessOnly = onlyHarmless(o.Faults) && !o.SteadyLoad
	w.opts = o
	for i := range o.Nodes {
		id := string(rune('a' + i))
		w.machineIDs = append(w.machineIDs, id)
	}
	for i := range o.Names {
		w.leaseNames = append(w.leaseNames, fmt.Sprintf("job-%d", i))
	}
	return w
}

func (w *world) startCluster() error {
	w.mu.Lock()
	for _, id := range w.machineIDs {
		w.newMachine(id).isFounder = true
	}
	w.drawFounderDateErrors()
	for _, id := range w.machineIDs {
		w.setLinksLocked(w.machines[id], true, false, memnet.Link{})
		w.restartAsync(w.machines[id])
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	err := w.awaitAllReady(ctx)
	w.goroutines.Go(w.rollOutFounders)
	return err
}

// shutDown stops all processes and waits for all goroutines.
func (w *world) shutDown() {
	w.mu.Lock()
	w.runEnding = true
	for _, m := range w.machines {
		w.stop(m, false)
	}
	w.mu.Unlock()
	w.timeCall(0, "end of the run", func() {
		w.closingNodes.Wait()
		w.goroutines.Wait()
	})
	time.Sleep(diskHangTime) // until the last write of a hung disk has returned
}

// now reads the reference clock. Its results strictly increase, so they order events even if no virtual time passes
// between them.
func (w *world) now() time.Duration {
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	w.lastNow = max(w.lastNow+1, time.Since(w.began))
	return w.lastNow
}

func (w *world) recordHold(h oracle.Hold) {
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	w.holds = append(w.holds, h)
}

func (w *world) recordLostLease(err error) {
	w.tracef("a steady holder lost its lease: %v", err)
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	w.leasesLost++
}

func (w *world) recordOperation(o oracle.Operation) {
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	o.Caller = len(w.ops)
	w.ops = append(w.ops, o)
	w.trace = append(w.trace, fmt.Sprintf("%-14v %v", w.lastNow, o))
}

// lastTokenOf returns the token of the latest grant of name that owner has received, or 0.
func (w *world) lastTokenOf(name, owner string) uint64 {
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	for _, o := range slices.Backward(w.ops) {
		if o.Name == name && o.Owner == owner && o.Result == oracle.Succeeded && (o.Kind == oracle.Acquire || o.Kind == oracle.Wait) {
			return o.Token
		}
	}
	return 0
}

func (w *world) tracef(format string, args ...any) {
	now := w.now()
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	w.trace = append(w.trace, fmt.Sprintf("%-14v %s", now, fmt.Sprintf(format, args...)))
}

// panicOnHang prints the trace and panics with all stacks. A hung goroutine cannot be stopped, so the run would
// never end.
func (w *world) panicOnHang(what string) {
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	fmt.Println(strings.Join(w.trace, "\n"))
	debug.SetTraceback("all")
	panic(fmt.Sprintf("seed %d, faults %v: hang in: %s", w.opts.Seed, w.opts.Faults, what))
}

func (w *world) reportViolation(err error) {
	w.resultsMu.Lock()
	defer w.resultsMu.Unlock()
	w.violations = append(w.violations, err)
}
