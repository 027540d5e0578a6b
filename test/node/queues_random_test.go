package node

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

var queueRuns = flag.Int("queues.runs", 3, "number of runs of TestQueues_UnderRandomFaults")

const (
	queuePermits = 3
	queueTTL     = 3 * time.Second
)

// queueWorld is a cluster whose nodes and clients call for permits, sets and locks with overlapping names.
type queueWorld struct {
	*nodetest.Cluster
	rng     *rand.Rand
	callers sync.WaitGroup
	quiet   atomic.Bool // no further calls start

	mu      sync.Mutex
	holders map[string]lease.Grant
	pending map[*string]bool
	served  map[string]int
}

// hold is the work of every call. It fails the test if a name has two holders, or a token does not grow.
func (w *queueWorld) hold(ctx context.Context, kind string, d time.Duration, grants ...lease.Grant) error {
	w.mu.Lock()
	for _, g := range grants {
		if last := w.holders[g.Name]; last.Owner != "" || last.Token >= g.Token {
			w.T.Errorf("%s goes to %s with token %d, after %q with token %d", g.Name, g.Owner, g.Token, last.Owner, last.Token)
		}
		w.holders[g.Name] = g
	}
	w.served[kind]++
	w.mu.Unlock()
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range grants {
		w.holders[g.Name] = lease.Grant{Token: g.Token}
	}
	return ctx.Err()
}

// call makes one random call. Half of the calls have no limit, so only a grant ends their wait.
func (w *queueWorld) call(id string, n lease.Store, rng *rand.Rand) error {
	upTo := func(d time.Duration) time.Duration { return 1 + time.Duration(rng.Int64N(int64(d))) }
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	job, d := lease.Job{TTL: queueTTL, Logger: slog.New(slog.DiscardHandler)}, upTo([]time.Duration{5 * time.Millisecond, 200 * time.Millisecond}[rng.IntN(2)])
	switch rng.IntN(6) {
	case 0:
		job.MaxWait = time.Millisecond + upTo(300*time.Millisecond)
	case 1:
		defer time.AfterFunc(upTo(300*time.Millisecond), cancel).Stop()
	case 2:
		var stop func()
		ctx, stop = context.WithTimeout(ctx, upTo(300*time.Millisecond))
		defer stop()
	}
	names := []string{"a", "b", "c", "p/slot/1"}
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	kind := []string{"permit", "permit", "set", "lock"}[rng.IntN(4)]
	what := fmt.Sprint(id, " ", kind, " ", names)
	w.mu.Lock()
	w.pending[&what] = true
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.pending, &what)
	}()
	switch job.Name = names[0]; kind {
	case "set":
		job.Name = ""
		return lease.RunAll(ctx, n, job, names[:2+rng.IntN(2)], func(ctx context.Context, g []lease.Grant) error { return w.hold(ctx, kind, d, g...) })
	case "permit":
		job.Name, job.Slots = "p", queuePermits-rng.IntN(5)/4 // some callers still have the former number
	}
	return lease.Run(ctx, n, job, func(ctx context.Context, g lease.Grant) error {
		if job.Slots > 0 && (g.Name < "p/slot/1" || g.Name > fmt.Sprint("p/slot/", job.Slots)) {
			w.T.Errorf("a caller with %d permits got %s", job.Slots, g.Name)
		}
		return w.hold(ctx, kind, d, g)
	})
}

func (w *queueWorld) startNodeCallers(n *raftlease.Node) { w.startCallers(n.ID(), n, n.Done()) }

func (w *queueWorld) startCallers(id string, n lease.Store, closed <-chan struct{}) {
	for range 5 {
		rng := rand.New(rand.NewPCG(w.rng.Uint64(), 0))
		w.callers.Go(func() {
			for !w.quiet.Load() {
				err := w.call(id, n, rng)
				if errors.Is(err, lease.ErrInvalid) {
					w.T.Error(err)
				}
				select {
				case <-closed:
					return
				case <-time.After(time.Millisecond + time.Duration(rng.Int64N(int64(20*time.Millisecond)))):
				}
			}
		})
	}
}

func (w *queueWorld) setLinks(id string, cut bool) {
	link := memnet.Link{Cut: cut, Delay: func() time.Duration { return 100*time.Microsecond + rand.N(4*time.Millisecond) }}
	for _, other := range nodetest.ABC {
		if other != id {
			w.Network.SetLink(id, other, link)
			w.Network.SetLink(other, id, link)
		}
	}
}

func (w *queueWorld) inject(fault string) {
	id := nodetest.ABC[w.rng.IntN(3)]
	n, length := w.Nodes[id], time.Duration(w.rng.Int64N(int64(4*time.Second)))
	switch fault {
	case "transfer":
		_, _ = n.Transfer(nodetest.Context(w.T), id)
		return
	case "reset":
		w.Network.Reset(id)
		return
	case "partition":
		w.setLinks(id, true)
		time.Sleep(length)
		w.setLinks(id, false)
		return
	case "crash":
		w.setLinks(id, true)
		w.Crash(w.Network, n)
		w.Network.Crash(id)
		w.setLinks(id, false)
	case "close":
		w.Close(n)
		time.Sleep(length / 4)
	}
	n = w.Start(id)
	w.Ready()
	w.startNodeCallers(n)
}

// G1, G2, G9: after the faults, all arrivals stop. The waiting calls must then end, and leave no grant and no waiter.
func TestQueues_UnderRandomFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: thousands of calls")
	}
	const bound, leftFor = 40 * time.Second, 2*queueTTL + time.Second
	faults, first := []string{"partition", "partition", "crash", "close", "transfer", "reset"}, seed.Or(t, 0)
	for i := range uint64(*queueRuns) {
		t.Run(fmt.Sprint("seed", first+i), func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				w := &queueWorld{Cluster: c, rng: rand.New(rand.NewPCG(first+i, 0)),
					holders: map[string]lease.Grant{}, pending: map[*string]bool{}, served: map[string]int{}}
				defer w.callers.Wait()
				defer c.CloseAll()
				for _, id := range nodetest.ABC {
					w.setLinks(id, false)
					w.startNodeCallers(c.Nodes[id])
				}
				remote := c.Client(client.Config{Addrs: []string{c.Follower().Addr(), c.Leader().Addr()}, Logger: slog.New(slog.DiscardHandler)})
				defer remote.Close()
				defer w.quiet.Store(true)
				w.startCallers("client", remote, nil)
				var injected []string
				for range 1 + w.rng.IntN(5) {
					time.Sleep(time.Duration(w.rng.Int64N(int64(time.Second))))
					injected = append(injected, faults[w.rng.IntN(len(faults))])
					w.inject(injected[len(injected)-1])
				}
				w.quiet.Store(true)
				finished := make(chan struct{})
				go func() { w.callers.Wait(); close(finished) }()
				select {
				case <-finished:
				case <-time.After(bound):
					w.mu.Lock()
					for what := range w.pending {
						t.Errorf("after %v: stranded: %s", injected, *what)
					}
					w.mu.Unlock()
				}
				time.Sleep(leftFor)
				records, err := c.Leader().List(nodetest.Context(t), "")
				for _, r := range records {
					if r.Held() {
						t.Errorf("after %v: %s is left to %s", injected, r.Name, r.Owner)
					}
				}
				if use, _ := nodetest.Parts(c.Leader()).Replica.Usage(); err != nil || use.Waiters != 0 {
					t.Errorf("after %v: %d waiters; error: %v", injected, use.Waiters, err)
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				t.Log(injected, w.served)
			})
		})
	}
}
