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
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/kit/nodetest"
	"github.com/raftlease/raftlease/test/kit/seed"
)

var (
	yearRuns = flag.Int("year.runs", 2, "number of simulated services of each kind")
	yearSeed = flag.Uint64("year.seed", 0, "seed of the first service; overrides RAFTLEASE_SEED")
)

// yearSim simulates, within minutes, the operations that a platform performs on a service in a year. The seed alone
// determines the sequence of operations, whatever their results are.
type yearSim struct {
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
func TestYear(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	first := seed.Or(t, *yearSeed)
	for _, kind := range []struct {
		name     string
		scenario func(y *yearSim) error
	}{
		{"pods with a registry", (*yearSim).runWithRegistry},
		{"founders whose list changes", (*yearSim).runWithFounders},
	} {
		t.Run(kind.name, func(t *testing.T) {
			grants, outage := 0, time.Duration(0)
			for i := range uint64(*yearRuns) {
				y := runYear(t, first+i, kind.scenario) // ends the test on a failure
				grants, outage = grants+y.grantCount, max(outage, y.worstOutage)
			}
			t.Logf("%d from seed %d on: %d grants, a majority served within %v, nothing wrong", *yearRuns, first, grants, outage)
		})
	}
}

// runYear runs scenario with this seed, and returns the finished simulation.
func runYear(t *testing.T, seed uint64, scenario func(y *yearSim) error) (y *yearSim) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.Memory = clustertest.NewMemory(seed)
		y = &yearSim{Replicas: s, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), startedAt: time.Now(), heldGrants: map[uint64]lease.Grant{}}
		ctx, cancel := context.WithCancel(t.Context())
		y.goroutines.Go(func() { y.watchAvailability(ctx) })
		err := scenario(y)
		cancel()
		if err != nil {
			t.Errorf("%v; the record is %+v", err, s.Memory.Record())
			for _, p := range y.pods {
				if n := y.nodeOf(p); n != nil {
					y.logf("%+v", n.Status())
				}
			}
		}
		for _, p := range slices.Clone(y.pods) {
			y.deletePod(p, false)
		}
		y.goroutines.Wait()
		if t.Failed() || *yearRuns == 1 {
			t.Logf("event log; reproduce with go test . -run 'TestYear$' -v -year.runs=1 -year.seed=%d:\n%s", seed, strings.Join(y.eventLog, "\n"))
		}
	})
	return y
}

// awaitReady waits until every pod is ready. A pod with a list of founders must also see exactly those founders as the
// voters.
func (y *yearSim) awaitReady(timeout time.Duration) error {
	ctx, cancel := nodetest.WithTimeout(timeout)
	defer cancel()
	for _, p := range y.pods {
		if err := y.awaitNode(ctx, p, func(n *raftlease.Node) error { return errors.Join(n.Ready(ctx), checkFoundersVote(n)) }); err != nil {
			return fmt.Errorf("%s is not ready after %v: %w", p.id, timeout, err)
		}
	}
	y.logf("all are ready")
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
func (y *yearSim) awaitStarted(p *pod) {
	ctx, cancel := nodetest.WithTimeout(30 * time.Second)
	defer cancel()
	_ = y.awaitNode(ctx, p, (*raftlease.Node).Started)
}

// awaitNode waits until a pod has a node for which ok returns nil.
func (y *yearSim) awaitNode(ctx context.Context, p *pod, ok func(n *raftlease.Node) error) error {
	for {
		err := errors.New("no node is open")
		if n := y.nodeOf(p); n != nil {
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
func (y *yearSim) checkGrant(g lease.Grant) bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	if g.Check() != nil {
		return false // the response was in flight for too long
	}
	if g.Token < y.lastToken || g.Token == y.lastToken && y.lastOwner != g.Owner {
		y.failLocked("%s has token %d after %s had %d", g.Owner, g.Token, y.lastOwner, y.lastToken)
	}
	for token, other := range y.heldGrants {
		if token != g.Token && other.Check() == nil {
			y.failLocked("%s has token %d, and %s still holds %d", g.Owner, g.Token, other.Owner, token)
		}
	}
	if g.Token != y.lastToken {
		y.grantCount++
		y.logfLocked("%s has token %d for %v", g.Owner, g.Token, g.TTL)
	}
	y.lastToken, y.lastOwner, y.heldGrants[g.Token] = g.Token, g.Owner, g
	return true
}

// recordRelease records that the holder of a grant has stopped using it.
func (y *yearSim) recordRelease(g lease.Grant) {
	y.mu.Lock()
	defer y.mu.Unlock()
	delete(y.heldGrants, g.Token)
}

// logf adds to the event log, which is printed if the test fails.
func (y *yearSim) logf(format string, args ...any) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.logfLocked(format, args...)
}

// logfLocked is logf for callers that hold y.mu.
func (y *yearSim) logfLocked(format string, args ...any) {
	y.eventLog = append(y.eventLog, fmt.Sprintf("%8.3fs ", time.Since(y.startedAt).Seconds())+fmt.Sprintf(format, args...))
}

// failLocked fails the test. The caller must hold y.mu.
func (y *yearSim) failLocked(format string, args ...any) {
	y.T.Helper()
	y.T.Errorf(format, args...)
	y.logfLocked("WRONG: "+format, args...)
}
