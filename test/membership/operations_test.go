package membership

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

var (
	operationRuns = flag.Int("operations.runs", 2, "number of simulated services of each kind")
	operationSeed = flag.Uint64("operations.seed", 0, "seed of the first service; overrides RAFTLEASE_SEED")
)

// operationsSim simulates, within minutes, the operations that a platform performs on a service in a year. The seed alone
// determines the sequence of operations, whatever their results are.
type operationsSim struct {
	*nodetest.Replicas
	seed       uint64
	rng        *rand.Rand // chooses the operations
	pods       []*pod
	lastNumber int // the last number used in the name of a pod or address
	goroutines sync.WaitGroup
	startedAt  time.Time

	mu               sync.Mutex // guards the fields below, and some fields of each pod
	eventLog         []string
	allPods          []*pod        // including the deleted ones
	partitionedPairs [][2]string   // pairs of hosts that are partitioned from each other
	registryFaulty   bool          // the registry is unavailable or slow for some pods
	registryBackAt   time.Time     // when its latest fault was repaired
	lastServedAt     time.Time     // when a probe's lease call last succeeded
	worstOutage      time.Duration // the longest outage while a majority was connected
	jobsStarted      uint64
	heldGrants       map[uint64]lease.Grant // by token, the latest renewal of each grant
	lastToken        uint64                 // the largest token granted so far; it was granted to lastOwner
	lastOwner        string
	grantCount       int
}

// G1, G2, G5: under routine platform operations in any order, there are never two holders, tokens increase, a majority
// serves within 5 s, and every replica becomes ready once all faults are repaired.
func TestOperations_KeepOneHolder(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	first := seed.Or(t, *operationSeed)
	for _, kind := range []struct {
		name     string
		scenario func(sim *operationsSim) error
	}{
		{"pods with a registry", (*operationsSim).runWithRegistry},
		{"founders whose list changes", (*operationsSim).runWithFounders},
	} {
		t.Run(kind.name, func(t *testing.T) {
			grants, outage := 0, time.Duration(0)
			for i := range uint64(*operationRuns) {
				sim := runOperations(t, first+i, kind.scenario) // ends the test on a failure
				grants, outage = grants+sim.grantCount, max(outage, sim.worstOutage)
			}
			t.Logf("%d from seed %d on: %d grants, a majority served within %v, nothing wrong", *operationRuns, first, grants, outage)
		})
	}
}

// runOperations runs scenario with this seed, and returns the finished simulation.
func runOperations(t *testing.T, seed uint64, scenario func(sim *operationsSim) error) (sim *operationsSim) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.Memory = clustertest.NewMemory(seed)
		sim = &operationsSim{Replicas: s, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), startedAt: time.Now(), heldGrants: map[uint64]lease.Grant{}}
		ctx, cancel := context.WithCancel(t.Context())
		sim.goroutines.Go(func() { sim.watchAvailability(ctx) })
		err := scenario(sim)
		cancel()
		if err != nil {
			t.Errorf("%v; the record is %+v", err, s.Memory.Record())
			for _, p := range sim.pods {
				if n := sim.nodeOf(p); n != nil {
					sim.logf("%+v", n.Status())
				}
			}
		}
		for _, p := range slices.Clone(sim.pods) {
			sim.deletePod(p, false)
		}
		sim.goroutines.Wait()
		if t.Failed() || *operationRuns == 1 {
			t.Logf("event log; reproduce with go test . -run 'TestOperations_KeepOneHolder$' -v -operations.runs=1 -operations.seed=%d:\n%s", seed, strings.Join(sim.eventLog, "\n"))
		}
	})
	return sim
}

// awaitReady waits until every pod is ready. A pod with a list of founders must also see exactly those founders as the
// voters.
func (sim *operationsSim) awaitReady(timeout time.Duration) error {
	ctx, cancel := nodetest.WithTimeout(timeout)
	defer cancel()
	for _, p := range sim.pods {
		if err := sim.awaitNode(ctx, p, func(n *raftlease.Node) error { return errors.Join(n.Ready(ctx), checkFoundersVote(n)) }); err != nil {
			return fmt.Errorf("%s is not ready after %v: %w", p.id, timeout, err)
		}
	}
	sim.logf("all are ready")
	return nil
}

// checkFoundersVote returns an error unless exactly the founders in the node's list vote.
func checkFoundersVote(n *raftlease.Node) error {
	want, got := nodetest.Config(n).Cluster.Founders(), []string(nil)
	for _, m := range n.Status().Members {
		if m.Voter {
			got = append(got, m.Address)
		}
	}
	slices.Sort(got)
	if want != nil && !slices.Equal(got, want) {
		return fmt.Errorf("the voters are %v, want %v", got, want)
	}
	return nil
}

// awaitStarted waits for the startup probe of a pod, as a rolling update does, for at most 30 s.
func (sim *operationsSim) awaitStarted(p *pod) {
	ctx, cancel := nodetest.WithTimeout(30 * time.Second)
	defer cancel()
	_ = sim.awaitNode(ctx, p, (*raftlease.Node).Started)
}

// awaitNode waits until a pod has a node for which ok returns nil.
func (sim *operationsSim) awaitNode(ctx context.Context, p *pod, ok func(n *raftlease.Node) error) error {
	for {
		err := errors.New("no node is open")
		if n := sim.nodeOf(p); n != nil {
			err = ok(n)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// checkGrant reports whether a grant that has just arrived is still valid. If so, it fails the test if another grant is
// valid too, or if another owner has had this token or a larger one.
func (sim *operationsSim) checkGrant(g lease.Grant) bool {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if g.Check() != nil {
		return false // the response was in flight for too long
	}
	if g.Token < sim.lastToken || (g.Token == sim.lastToken && sim.lastOwner != g.Owner) {
		sim.failLocked("%s has token %d after %s had %d", g.Owner, g.Token, sim.lastOwner, sim.lastToken)
	}
	for token, other := range sim.heldGrants {
		if token != g.Token && other.Check() == nil {
			sim.failLocked("%s has token %d, and %s still holds %d", g.Owner, g.Token, other.Owner, token)
		}
	}
	if g.Token != sim.lastToken {
		sim.grantCount++
		sim.logfLocked("%s has token %d for %v", g.Owner, g.Token, g.TTL)
	}
	sim.lastToken, sim.lastOwner, sim.heldGrants[g.Token] = g.Token, g.Owner, g
	return true
}

// recordRelease records that the holder of a grant has stopped using it.
func (sim *operationsSim) recordRelease(g lease.Grant) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	delete(sim.heldGrants, g.Token)
}

// logf adds to the event log, which is printed if the test fails.
func (sim *operationsSim) logf(format string, args ...any) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.logfLocked(format, args...)
}

// logfLocked is logf for callers that hold sim.mu.
func (sim *operationsSim) logfLocked(format string, args ...any) {
	sim.eventLog = append(sim.eventLog, fmt.Sprintf("%8.3fs ", time.Since(sim.startedAt).Seconds())+fmt.Sprintf(format, args...))
}

// failLocked fails the test. The caller must hold sim.mu.
func (sim *operationsSim) failLocked(format string, args ...any) {
	sim.T.Helper()
	sim.T.Errorf(format, args...)
	sim.logfLocked("WRONG: "+format, args...)
}
