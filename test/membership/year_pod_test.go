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
	"github.com/raftlease/raftlease/test/kit/nodetest"
)

// pod is a replica that its platform keeps running: when its node stops, the platform reopens it a second later.
type pod struct {
	id           string
	place        *clustertest.Place
	stopRequests chan stopRequest

	// Guarded by yearSim.mu.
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
func (y *yearSim) addPod(founders ...string) *pod {
	y.lastNumber++
	p := &pod{id: fmt.Sprint("p", y.lastNumber), stopRequests: make(chan stopRequest, 100)}
	p.host, p.place = p.id, y.Memory.Start(p.id)
	p.cluster = cluster.Recorded(p.place)
	if len(founders) > 0 {
		p.cluster = raftlease.Founders(founders...)
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	y.pods, y.allPods = append(y.pods, p), append(y.allPods, p)
	y.goroutines.Go(func() { y.runPod(p) })
	return p
}

// deletePod stops a pod permanently.
func (y *yearSim) deletePod(p *pod, crash bool) {
	y.pods = slices.DeleteFunc(y.pods, func(other *pod) bool { return other == p })
	p.stopRequests <- stopRequest{crash: crash, permanent: true}
}

// prepareMove returns a function that gives a stopped pod a new address.
func (y *yearSim) prepareMove(p *pod) func() {
	y.lastNumber++
	host := fmt.Sprint(p.id, "-", y.lastNumber)
	return func() {
		p.host = host
		p.place.Move(host)
	}
}

// wipeDisk gives a stopped pod an empty disk.
func (y *yearSim) wipeDisk(p *pod) { _ = os.RemoveAll(filepath.Join(y.Dir, p.id)) }

// runPod keeps a node open until the pod is deleted.
func (y *yearSim) runPod(p *pod) {
	for {
		n := y.openNode(p)
		s := y.awaitStop(p, n)
		y.stopNode(p, n, s)
		if s.permanent {
			return
		}
		time.Sleep(time.Second)
	}
}

// awaitStop waits until a stop is requested for the pod or its node stops by itself, and returns the request, if any.
// It does not wait if n is nil.
func (y *yearSim) awaitStop(p *pod, n *raftlease.Node) (s stopRequest) {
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
		y.logf("%s stopped by itself: %v", p.id, n.Err())
	}
	return s
}

// openNode opens the node of a pod and starts its job. It returns nil if the node fails to open.
func (y *yearSim) openNode(p *pod) *raftlease.Node {
	y.mu.Lock()
	host, in := p.host, p.cluster
	y.mu.Unlock()
	n, err := y.OpenAt(p.id, host, in)
	if err != nil {
		y.logf("%s does not open: %v", p.id, err)
		return nil
	}
	y.logf("%s is open at %s", p.id, host)
	y.mu.Lock()
	defer y.mu.Unlock()
	p.node = n
	y.jobsStarted++
	rng := rand.New(rand.NewPCG(y.seed, y.jobsStarted))
	y.goroutines.Go(func() { y.runJob(n, rng) })
	y.goroutines.Go(func() { y.probeAvailability(n) })
	return n
}

// stopNode closes the node of a pod, if one is open.
func (y *yearSim) stopNode(p *pod, n *raftlease.Node, s stopRequest) {
	if s.crash {
		y.Network.Crash(p.host)
	} else if s.permanent {
		p.place.SetLeaving(true)
	}
	y.mu.Lock()
	p.node = nil
	y.mu.Unlock()
	if n != nil {
		err := n.Close()
		y.logf("%s is closed; crash %t, gone %t, error %v", p.id, s.crash, s.permanent, err)
	}
	if s.permanent {
		p.place.End()
	}
	if s.beforeRestart != nil {
		y.mu.Lock()
		defer y.mu.Unlock()
		s.beforeRestart()
	}
}

// nodeOf returns the node of a pod, or nil while none is open.
func (y *yearSim) nodeOf(p *pod) *raftlease.Node {
	y.mu.Lock()
	defer y.mu.Unlock()
	return p.node
}

// runJob competes for the shared lease until the node closes. It either releases each grant or lets it expire.
func (y *yearSim) runJob(n *raftlease.Node, rng *rand.Rand) {
	for i := 0; ; i++ {
		select {
		case <-n.Done():
			return
		case <-time.After(time.Duration(rng.Int64N(int64(5 * time.Second)))):
		}
		ttl := 2 * time.Second << rng.IntN(5)
		ctx, cancel := nodetest.WithTimeout(time.Minute)
		g, err := n.AcquireWait(ctx, "job", fmt.Sprint(n.Owner(), "/", i), ttl)
		for renewals := rng.IntN(4); err == nil && y.checkGrant(g) && renewals > 0; renewals-- {
			time.Sleep(ttl / 5)
			g, err = n.Renew(ctx, g, ttl)
		}
		if err == nil && rng.IntN(4) > 0 {
			y.recordRelease(g)
			_ = n.Release(ctx, g)
		}
		cancel()
	}
}
