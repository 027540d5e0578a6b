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
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// pod is a replica that its platform keeps running: when its node stops, the platform reopens it a second later.
type pod struct {
	id           string
	place        *clustertest.Place
	stopRequests chan stopRequest

	// Guarded by operationsSim.mu.
	host    string
	cluster raftlease.Cluster
	node    *raftlease.Node // nil while none is open
}

// stopRequest describes how the platform stops a pod.
type stopRequest struct {
	crash         bool   // stop without a graceful shutdown
	permanent     bool   // stop permanently, and lose the disk
	beforeRestart func() // called under the lock before the pod starts again
}

// addPod starts a new pod with these founders or, if there are none, with the registry.
func (sim *operationsSim) addPod(founders ...string) *pod {
	sim.lastNumber++
	p := &pod{id: fmt.Sprint("p", sim.lastNumber), stopRequests: make(chan stopRequest, 100)}
	p.host, p.place = p.id, sim.Memory.Start(p.id)
	p.cluster = cluster.Recorded(p.place)
	if len(founders) > 0 {
		p.cluster = raftlease.Founders(founders...)
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.pods, sim.allPods = append(sim.pods, p), append(sim.allPods, p)
	sim.goroutines.Go(func() { sim.runPod(p) })
	return p
}

// deletePod stops a pod permanently.
func (sim *operationsSim) deletePod(p *pod, crash bool) {
	sim.pods = slices.DeleteFunc(sim.pods, func(other *pod) bool { return other == p })
	p.stopRequests <- stopRequest{crash: crash, permanent: true}
}

// prepareMove returns a function that gives a stopped pod a new address.
func (sim *operationsSim) prepareMove(p *pod) func() {
	sim.lastNumber++
	host := fmt.Sprint(p.id, "-", sim.lastNumber)
	return func() {
		p.host = host
		p.place.Move(host)
	}
}

// wipeDisk gives a stopped pod an empty disk.
func (sim *operationsSim) wipeDisk(p *pod) { _ = os.RemoveAll(filepath.Join(sim.Dir, p.id)) }

// runPod keeps a node open until the pod is deleted.
func (sim *operationsSim) runPod(p *pod) {
	for {
		n := sim.openNode(p)
		s := sim.awaitStop(p, n)
		sim.stopNode(p, n, s)
		if s.permanent {
			return
		}
		time.Sleep(time.Second)
	}
}

// awaitStop waits until a stop is requested for the pod or its node stops by itself, and returns the request, if any.
// It does not wait if n is nil.
func (sim *operationsSim) awaitStop(p *pod, n *raftlease.Node) (s stopRequest) {
	if n == nil {
		select {
		case s = <-p.stopRequests:
		default:
		}
		return s
	}
	select {
	case s = <-p.stopRequests:
	case <-n.Done():
		sim.logf("%s stopped by itself: %v", p.id, n.Err())
	}
	return s
}

// openNode opens the node of a pod and starts its job. It returns nil if the node fails to open.
func (sim *operationsSim) openNode(p *pod) *raftlease.Node {
	sim.mu.Lock()
	host, in := p.host, p.cluster
	sim.mu.Unlock()
	n, err := sim.OpenAt(p.id, host, in)
	if err != nil {
		sim.logf("%s does not open: %v", p.id, err)
		return nil
	}
	sim.logf("%s is open at %s", p.id, host)
	sim.mu.Lock()
	defer sim.mu.Unlock()
	p.node = n
	sim.jobsStarted++
	rng := rand.New(rand.NewPCG(sim.seed, sim.jobsStarted))
	sim.goroutines.Go(func() { sim.runJob(n, rng) })
	sim.goroutines.Go(func() { sim.probeAvailability(n) })
	return n
}

// stopNode closes the node of a pod, if one is open.
func (sim *operationsSim) stopNode(p *pod, n *raftlease.Node, s stopRequest) {
	if s.crash {
		sim.Network.Crash(p.host)
	} else if s.permanent {
		p.place.SetLeaving(true)
	}
	sim.mu.Lock()
	p.node = nil
	sim.mu.Unlock()
	if n != nil {
		err := n.Close()
		sim.logf("%s is closed; crash %t, gone %t, error %v", p.id, s.crash, s.permanent, err)
	}
	if s.permanent {
		p.place.End()
	}
	if s.beforeRestart != nil {
		sim.mu.Lock()
		defer sim.mu.Unlock()
		s.beforeRestart()
	}
}

// nodeOf returns the node of a pod, or nil while none is open.
func (sim *operationsSim) nodeOf(p *pod) *raftlease.Node {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	return p.node
}

// runJob competes for the shared lease until the node closes. It either releases each grant or lets it expire.
func (sim *operationsSim) runJob(n *raftlease.Node, rng *rand.Rand) {
	for i := 0; ; i++ {
		select {
		case <-n.Done():
			return
		case <-time.After(time.Duration(rng.Int64N(int64(5 * time.Second)))):
		}
		ttl := 2 * time.Second << rng.IntN(5)
		ctx, cancel := nodetest.WithTimeout(time.Minute)
		g, err := n.AcquireWait(ctx, "job", fmt.Sprint(n.Owner(), "/", i), ttl)
		for renewals := rng.IntN(4); err == nil && sim.checkGrant(g) && renewals > 0; renewals-- {
			time.Sleep(ttl / 5)
			g, err = n.Renew(ctx, g, ttl)
		}
		if err == nil && rng.IntN(4) > 0 {
			sim.recordRelease(g)
			_ = n.Release(ctx, g)
		}
		cancel()
	}
}
