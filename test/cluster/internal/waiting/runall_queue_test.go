package waiting

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// Calls of RunAll share a queue in the process only if they have the same names. TestRunAllQueue shows what it would break to
// queue them under the name that refused a call, and TestOwnRelease to ask again as soon as the process has released a name.

// queueRig is a cluster in virtual time.
type queueRig struct {
	*testing.T
	sync.WaitGroup
	ctx    context.Context
	stores map[string]lease.Store
}

type polledMultiStore interface {
	lease.Store
	lease.MultiStore
}

// withQueueRig calls f once for each of the named stores. A message takes delay.
func withQueueRig(t *testing.T, delay time.Duration, stores string, f func(*queueRig, lease.Store)) {
	if testing.Short() {
		t.Skip("slow: runs hundreds of waiters")
	}
	for name := range strings.FieldsSeq(stores) {
		t.Run(name, func(t *testing.T) {
			withCluster(t, delay, time.Millisecond, func(cluster *distantCluster) {
				t, nodes, c := cluster.T, cluster.nodes, cluster.openStore(clientOfLeader)
				ctx, cancel := context.WithCancel(t.Context())
				r := &queueRig{T: t, ctx: ctx, stores: map[string]lease.Store{
					"leader": nodes[0], "follower": nodes[1], "other": nodes[2], "client": c, "polled": struct{ polledMultiStore }{nodes[1]},
				}}
				defer func() { cancel(); r.Wait(); time.Sleep(6 * time.Second) }()
				f(r, r.stores[name])
			})
		})
	}
}

// call holds the names for 20 ms. A single name is a semaphore with one permit.
func (r *queueRig) call(s lease.Store, maxWait time.Duration, granted func(), names ...string) error {
	job := lease.Job{MaxWait: maxWait, Logger: newLogger()}
	work := func() error {
		if granted != nil {
			granted()
		}
		time.Sleep(20 * time.Millisecond)
		return nil
	}
	if len(names) == 1 {
		job.Name, job.Slots = names[0], 1
		return lease.Run(r.ctx, s, job, func(context.Context, lease.Grant) error { return work() })
	}
	return lease.RunAll(r.ctx, s, job, names, func(context.Context, []lease.Grant) error { return work() })
}

func (r *queueRig) backlog(s lease.Store, n int, names ...string) {
	for range n {
		r.Go(func() { _ = r.call(s, 0, nil, names...) })
	}
	time.Sleep(300 * time.Millisecond)
}

func (r *queueRig) take(name string) (release func()) {
	g, err := r.stores["leader"].Acquire(r.ctx, name, "outsider", time.Hour)
	if err != nil {
		r.Fatal(err)
	}
	return func() { _ = r.stores["leader"].Release(r.ctx, g) }
}

// wantServed makes n calls with a MaxWait of 1 s, one after the other.
func (r *queueRig) wantServed(s lease.Store, n, mayFail int, names ...string) {
	failed := 0
	for i := range n {
		if r.call(s, time.Second, nil, names...) != nil {
			failed++
		}
		time.Sleep(time.Duration(150+i*37%100) * time.Millisecond) // arrives in every phase of the others' turns
	}
	r.Logf("%d of %d calls gave up", failed, n)
	if failed > mayFail {
		r.Errorf("want at most %d", mayFail)
	}
}

// wantOrder lets 20 callers line up, and then calls release.
func (r *queueRig) wantOrder(s lease.Store, release func(), names func(i int) []string) {
	served := make(chan int, 20)
	for i := range cap(served) {
		r.Go(func() { _ = r.call(s, 0, func() { served <- i }, names(i)...) })
		time.Sleep(50 * time.Millisecond)
	}
	release()
	var order []int
	for range cap(served) {
		order = append(order, <-served)
	}
	if !slices.IsSorted(order) {
		r.Errorf("served in the order %v", order)
	}
}

func TestRunAllQueue_OrderOfTheSameNames(t *testing.T) {
	withQueueRig(t, time.Millisecond, "leader follower client polled", func(r *queueRig, s lease.Store) {
		a, b := r.take("a"), r.take("b")
		r.wantOrder(s, func() { a(); b() }, func(i int) []string { return [][]string{{"a", "b"}, {"b", "a"}}[i%2] })
	})
}

func TestRunAllQueue_BothDirectionsAreServed(t *testing.T) {
	withQueueRig(t, time.Millisecond, "leader", func(r *queueRig, s lease.Store) {
		var served [2]atomic.Int64
		for i := range 8 {
			r.Go(func() {
				for r.call(s, 0, nil, [][]string{{"a", "b"}, {"b", "a"}}[i%2]...) == nil {
					served[i%2].Add(1)
				}
			})
		}
		time.Sleep(5 * time.Second)
		if a, b := served[0].Load(), served[1].Load(); max(a, b) > 2*min(a, b) {
			r.Errorf("%d transfers from a to b, and %d from b to a", a, b)
		}
	})
}

func TestRunAllQueue_OneTransferBesideABatch(t *testing.T) {
	withQueueRig(t, time.Millisecond, "leader client", func(r *queueRig, s lease.Store) {
		r.backlog(s, 300, "a", "b")
		r.wantServed(s, 6, 1, "a", "c")
	})
}

// The callers ahead need b, which stays held. Both names of the last caller are free for 900 ms of its wait.
func TestRunAllQueue_FreeNamesBehindBlockedCallers(t *testing.T) {
	withQueueRig(t, 5*time.Millisecond, "follower client polled", func(r *queueRig, s lease.Store) {
		release := r.take("a")
		r.take("b")
		r.backlog(s, 100, "a", "b")
		time.AfterFunc(100*time.Millisecond, release)
		if err := r.call(s, time.Second, nil, "a", "c"); err != nil {
			r.Error(err)
		}
	})
}

// A caller that polls names the lease that is still held. One in the leader's queue says that its refusal is from the beginning.
func TestRunAllQueue_ErrorNamesAHeldLease(t *testing.T) {
	withQueueRig(t, 5*time.Millisecond, "follower client polled", func(r *queueRig, s lease.Store) {
		release := r.take("a")
		r.take("b")
		r.backlog(s, 100, "a", "b")
		time.AfterFunc(100*time.Millisecond, release)
		err := r.call(s, time.Second, nil, "a", "b")
		want := `"a" was held by "outsider"`
		if s == r.stores["polled"] {
			want = `"b" is held by "outsider"`
		}
		if !errors.Is(err, lease.ErrHeld) || !strings.Contains(err.Error(), want) {
			r.Errorf("got %v; want that %s", err, want)
		}
	})
}

// jitteredNode sends each AcquireAll up to 100 µs late. Two queues that learn of a release together would otherwise ask at the
// same instant of virtual time, and Go's scheduler would choose the winner. With one processor, it favors the backlog.
type jitteredNode struct {
	*raftlease.Node
	random seed.Generator
}

func (n *jitteredNode) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	time.Sleep(n.random.Duration(100 * time.Microsecond))
	return n.Node.AcquireAll(ctx, names, owner, ttl)
}

func TestOwnRelease_OthersBesideAFollowersBacklog(t *testing.T) {
	withQueueRig(t, time.Millisecond, "follower other", func(r *queueRig, s lease.Store) {
		random := seed.Rand(r.T)
		withJitter := func(s lease.Store) lease.Store { return &jitteredNode{s.(*raftlease.Node), random} }
		r.backlog(withJitter(r.stores["follower"]), 4500, "a", "b")
		r.wantServed(withJitter(s), 120, 12, "a", "c") // 0 or 1 give up, and about 60 if a release wakes its own queue
	})
}

func TestOwnRelease_OrderOfOnePermit(t *testing.T) {
	withQueueRig(t, time.Millisecond, "leader", func(r *queueRig, s lease.Store) {
		h, err := lease.Lock(r.ctx, s, lease.Job{Name: "import", Slots: 1, Logger: newLogger()})
		if err != nil {
			r.Fatal(err)
		}
		r.wantOrder(s, func() { _ = h.Unlock() }, func(int) []string { return []string{"import"} })
	})
}

type acquireAllCounter struct {
	*client.Client
	requests atomic.Int64
}

func (c *acquireAllCounter) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	c.requests.Add(1)
	return c.Client.AcquireAll(ctx, names, owner, ttl)
}

func TestOwnRelease_OneRequestForEachGrant(t *testing.T) {
	withQueueRig(t, time.Millisecond, "client", func(r *queueRig, s lease.Store) {
		counter, release := &acquireAllCounter{Client: s.(*client.Client)}, r.take("a")
		r.backlog(counter, 50, "a", "b")
		counter.requests.Store(0)
		release()
		r.Wait()
		r.Log(counter.requests.Load(), "requests for 50 grants")
		if counter.requests.Load() > 65 {
			r.Error("want at most 65")
		}
	})
}
