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
	"github.com/raftlease/raftlease/test/nodetest"
)

var (
	yearRuns = flag.Int("year.runs", 2, "services of each kind that live through ordinary operations")
	yearSeed = flag.Uint64("year.seed", 1, "seed of the first one; 0 takes a random one")
)

// year is a service that lives through all that its platform does with it in a year, within
// minutes. Its seed draws the plan, which does not depend on what comes of it.
type year struct {
	*nodetest.Replicas
	seed    uint64
	rng     *rand.Rand // of the plan
	pods    []*pod
	added   int // pods and addresses
	running sync.WaitGroup
	began   time.Time

	mu        sync.Mutex // guards everything below, and some of each pod
	story     []string
	all       []*pod        // also those that were ended
	cuts      [][2]string   // a host that was cut off, and from which
	disturbed bool          // the registry is away or slow for some
	served    time.Time     // when a probe last had an answer
	outage    time.Duration // the longest of a majority
	workers   uint64
	held      map[uint64]lease.Grant // by token, the latest of each
	token     uint64                 // the largest one, and whose it was
	owner     string
	grants    int
}

// G1, G2, G5: whatever a platform does in the ordinary course of things, in any order,
// there are never two holders, tokens rise, a majority serves within 5 s, and once all is mended every replica is ready.
func TestYear(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	first := *yearSeed
	if first == 0 {
		first = rand.Uint64()
	}
	for _, kind := range []struct {
		name string
		live func(y *year) error
	}{
		{"pods with a registry", (*year).onPlatform},
		{"founders whose list changes", (*year).withFounders},
	} {
		t.Run(kind.name, func(t *testing.T) {
			grants, outage := 0, time.Duration(0)
			for i := range uint64(*yearRuns) {
				y := liveAYear(t, first+i, kind.live) // which ends the test when something is wrong
				grants, outage = grants+y.grants, max(outage, y.outage)
			}
			t.Logf("%d from seed %d on: %d grants, a majority served within %v, nothing wrong", *yearRuns, first, grants, outage)
		})
	}
}

// liveAYear returns the year when it is over.
func liveAYear(t *testing.T, seed uint64, live func(y *year) error) (y *year) {
	nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
		s.Memory = clustertest.NewMemory(seed)
		y = &year{Replicas: s, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), began: time.Now(), held: map[uint64]lease.Grant{}}
		ctx, cancel := context.WithCancel(t.Context())
		y.running.Go(func() { y.watch(ctx) })
		err := live(y)
		if cancel(); err != nil {
			t.Errorf("%v; the record is %+v", err, s.Memory.Record())
			for _, p := range y.pods {
				if n := y.nodeOf(p); n != nil {
					y.tell("%+v", n.Status())
				}
			}
		}
		for _, p := range slices.Clone(y.pods) {
			y.end(p, false)
		}
		y.running.Wait()
		if t.Failed() || *yearRuns == 1 {
			t.Logf("all that happened, and again by go test . -run 'TestYear$' -v -year.runs=1 -year.seed=%d:\n%s", seed, strings.Join(y.story, "\n"))
		}
	})
	return y
}

// ready waits until every pod is ready and sees the founders of its list vote, if it has one.
func (y *year) ready(most time.Duration) error {
	ctx, cancel := nodetest.WithTimeout(most)
	defer cancel()
	for _, p := range y.pods {
		if err := y.until(ctx, p, func(n *raftlease.Node) error { return errors.Join(n.Ready(ctx), voted(n)) }); err != nil {
			return fmt.Errorf("%s is not ready after %v: %w", p.id, most, err)
		}
	}
	y.tell("all are ready")
	return nil
}

// voted returns an error until exactly the founders of the node's list vote.
func voted(n *raftlease.Node) error {
	want, got := nodetest.Config(n).Cluster.Founders(), []string(nil)
	for _, m := range n.Status().Members {
		if m.Voter {
			got = append(got, m.Address)
		}
	}
	if slices.Sort(got); want != nil && !slices.Equal(got, want) {
		return fmt.Errorf("votes have %v, want %v", got, want)
	}
	return nil
}

// started waits for the startup probe of a pod, as a rolling update does, but not for ever.
func (y *year) started(p *pod) {
	ctx, cancel := nodetest.WithTimeout(30 * time.Second)
	defer cancel()
	_ = y.until(ctx, p, (*raftlease.Node).Started)
}

// until waits until a pod has a node for which ok returns nil.
func (y *year) until(ctx context.Context, p *pod, ok func(n *raftlease.Node) error) error {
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

// holds looks at a grant that has arrived, and reports whether its holder believes in it.
// Then nobody else may, and nobody may have had its token or a larger one.
func (y *year) holds(g lease.Grant) bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	if g.Check() != nil {
		return false // it was under way for too long
	}
	if g.Token < y.token || g.Token == y.token && y.owner != g.Owner {
		y.wrong("%s has token %d after %s had %d", g.Owner, g.Token, y.owner, y.token)
	}
	for token, other := range y.held {
		if token != g.Token && other.Check() == nil {
			y.wrong("%s has token %d, and %s still believes in %d", g.Owner, g.Token, other.Owner, token)
		}
	}
	if g.Token != y.token {
		y.grants++
		y.say("%s has token %d for %v", g.Owner, g.Token, g.TTL)
	}
	y.token, y.owner, y.held[g.Token] = g.Token, g.Owner, g
	return true
}

// gives notes that the holder of a grant acts no more.
func (y *year) gives(g lease.Grant) {
	y.mu.Lock()
	defer y.mu.Unlock()
	delete(y.held, g.Token)
}

// tell adds to the story, which is printed when something is wrong.
func (y *year) tell(format string, args ...any) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.say(format, args...)
}

// say is tell for those who have the lock.
func (y *year) say(format string, args ...any) {
	y.story = append(y.story, fmt.Sprintf("%8.3fs ", time.Since(y.began).Seconds())+fmt.Sprintf(format, args...))
}

// wrong fails the test. The caller has the lock.
func (y *year) wrong(format string, args ...any) {
	y.T.Helper()
	y.T.Errorf(format, args...)
	y.say("WRONG: "+format, args...)
}
