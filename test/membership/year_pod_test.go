package membership

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/test/nodetest"
)

// pod is a replica that its platform keeps running: when its node has stopped, it is
// opened again a second later.
type pod struct {
	id    string
	place *clustertest.Place
	stops chan stop

	// Guarded by year.mu.
	host    string
	cluster raftlease.Cluster
	node    *raftlease.Node // nil while none is open
}

// stop is how a platform stops a pod.
type stop struct {
	crash bool   // without a word
	gone  bool   // for good, with its disk
	then  func() // called under the lock before the pod starts again
}

// add starts another pod, with these founders or else with the registry.
func (y *year) add(founders ...string) *pod {
	y.added++
	p := &pod{id: fmt.Sprint("p", y.added), stops: make(chan stop, 100)}
	p.host, p.place = p.id, y.Memory.Start(p.id)
	p.cluster = cluster.Recorded(p.place)
	if len(founders) > 0 {
		p.cluster = raftlease.Founders(founders...)
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	y.pods, y.all = append(y.pods, p), append(y.all, p)
	y.running.Go(func() { y.run(p) })
	return p
}

// end stops a pod for good.
func (y *year) end(p *pod, crash bool) {
	y.pods = slices.DeleteFunc(y.pods, func(other *pod) bool { return other == p })
	p.stops <- stop{crash: crash, gone: true}
}

// move is what gives a stopped pod a new address.
func (y *year) move(p *pod) func() {
	y.added++
	host := fmt.Sprint(p.id, "-", y.added)
	return func() {
		p.host = host
		p.place.Move(host)
	}
}

// wipe is what gives a stopped pod an empty disk.
func (y *year) wipe(p *pod) { _ = os.RemoveAll(filepath.Join(y.Dir, p.id)) }

// run keeps a node open until the pod is gone.
func (y *year) run(p *pod) {
	for {
		n := y.open(p)
		s := y.stopped(p, n)
		y.stop(p, n, s)
		if s.gone {
			return
		}
		time.Sleep(time.Second)
	}
}

// stopped waits until a pod is to be stopped, or has no node that runs.
func (y *year) stopped(p *pod, n *raftlease.Node) (s stop) {
	if n == nil {
		select {
		case s = <-p.stops:
		default:
		}
		return s
	}
	select {
	case s = <-p.stops:
	case <-n.Done():
		y.tell("%s stopped by itself: %v", p.id, n.Err())
	}
	return s
}

// open opens the node of a pod, with a job; nil if it does not open.
func (y *year) open(p *pod) *raftlease.Node {
	y.mu.Lock()
	host, in := p.host, p.cluster
	y.mu.Unlock()
	n, err := y.OpenAt(p.id, host, in)
	if err != nil {
		y.tell("%s does not open: %v", p.id, err)
		return nil
	}
	y.tell("%s is open at %s", p.id, host)
	y.mu.Lock()
	defer y.mu.Unlock()
	p.node = n
	y.workers++
	rng := rand.New(rand.NewPCG(y.seed, y.workers))
	y.running.Go(func() { y.work(n, rng) })
	y.running.Go(func() { y.probe(n) })
	return n
}

// stop closes the node of a pod, if one is open.
func (y *year) stop(p *pod, n *raftlease.Node, s stop) {
	if s.crash {
		y.Network.Crash(p.host)
	} else if s.gone {
		p.place.SetLeaving(true)
	}
	y.mu.Lock()
	p.node = nil
	y.mu.Unlock()
	if n != nil {
		err := n.Close()
		y.tell("%s is closed; crash %t, gone %t, error %v", p.id, s.crash, s.gone, err)
	}
	if s.gone {
		p.place.End()
	}
	if s.then != nil {
		y.mu.Lock()
		defer y.mu.Unlock()
		s.then()
	}
}

// nodeOf returns the node of a pod; nil while none is open.
func (y *year) nodeOf(p *pod) *raftlease.Node {
	y.mu.Lock()
	defer y.mu.Unlock()
	return p.node
}

// work is the job of a replica, which wants the one lease until its node closes. It gives
// the lease back, or forgets it.
func (y *year) work(n *raftlease.Node, rng *rand.Rand) {
	for i := 0; ; i++ {
		select {
		case <-n.Done():
			return
		case <-time.After(time.Duration(rng.Int64N(int64(5 * time.Second)))):
		}
		ttl := 2 * time.Second << rng.IntN(5)
		ctx, cancel := nodetest.WithTimeout(time.Minute)
		g, err := n.AcquireWait(ctx, "job", fmt.Sprint(n.Owner(), "/", i), ttl)
		for renewals := rng.IntN(4); err == nil && y.holds(g) && renewals > 0; renewals-- {
			time.Sleep(ttl / 5)
			g, err = n.Renew(ctx, g, ttl)
		}
		if err == nil && rng.IntN(4) > 0 {
			y.gives(g)
			_ = n.Release(ctx, g)
		}
		cancel()
	}
}
