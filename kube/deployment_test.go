package kube

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/kube/internal/apitest"
	"github.com/raftlease/raftlease/lease"
	_ "github.com/raftlease/raftlease/test/bubble"
	"github.com/raftlease/raftlease/transport"
	"github.com/raftlease/raftlease/transport/memnet"
)

// deployment does with real nodes what Kubernetes does with the pods of a Deployment without volumes. As on
// a real cluster, the nodes listen at a wildcard address, the API has a pod's address only after its
// container has started, and the address of a dead pod is silent.
type deployment struct {
	t       *testing.T
	api     *apitest.Server
	network *memnet.Network
	made    int
	nodes   []*raftlease.Node // the oldest first; the ID is the pod's name and address
	dead    []string
	trouble apiTrouble
}

// inDeployment calls f in virtual time, with three pods that vote. The API server is outside of the bubble: time
// stands still during a request.
func inDeployment(t *testing.T, f func(t *testing.T, d *deployment)) {
	api := apitest.New(t)
	synctest.Test(t, func(t *testing.T) {
		d := &deployment{t: t, api: api, network: memnet.New()}
		d.add(3)
		d.votes(3)
		f(t, d)
	})
}

// virtual is a holder's clock in a bubble.
type virtual struct{}

func (virtual) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano())
	return clock.Reading{Boot: now, Wall: now}
}

func (d *deployment) put(name string, changes ...func(metadata, spec, status object)) {
	identify := func(metadata, _, status object) { metadata["uid"], status["podIP"] = "uid-"+name, name }
	d.api.Put("pods", running(name, slices.Insert(changes, 0, identify)...))
}

// add starts so many pods, and waits for their startup probes.
func (d *deployment) add(pods int) {
	d.t.Helper()
	d.start(pods)
	for _, n := range d.nodes {
		d.await(n.Started)
	}
}

// podNetwork is the network of a pod whose process listens at all its addresses.
type podNetwork struct {
	transport.Network
	ip string
}

func (n podNetwork) Listen(port string) (net.Listener, error) {
	listener, err := n.Network.Listen(n.ip + port)
	return wildcardListener{listener}, err
}

type wildcardListener struct{ net.Listener }

func (wildcardListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6unspecified, Port: 7400} }

// silence drops all packets between a dead pod and every other pod so far.
func (d *deployment) silence() {
	for _, dead := range d.dead {
		for i := range d.made {
			other := fmt.Sprint("10.0.0.", i+1)
			d.network.SetLink(dead, other, memnet.Link{Cut: true})
			d.network.SetLink(other, dead, memnet.Link{Cut: true})
		}
	}
}

// start starts so many pods, and publishes their addresses 1.5 s later.
func (d *deployment) start(pods int) {
	d.t.Helper()
	names := make([]string, pods)
	for i := range names {
		d.made++
		names[i] = fmt.Sprint("10.0.0.", d.made)
		d.put(names[i], inPhase("Pending"), func(_, _, status object) { status["podIP"] = "" })
	}
	d.silence()
	for _, name := range names {
		on := host.Machine(d.t.TempDir())
		on.Network, on.Holder = podNetwork{d.network.Host(name), name}, virtual{}
		registry := in(d.t, d.api, name)
		registry.api.keepAlive = 0 // a goroutine that reads from an idle socket would stop virtual time
		registry.api.getenv = d.trouble.delay(registry.api.getenv)
		n, err := raftlease.OpenOn(raftlease.Config{
			ID: name, Dir: dir, Listen: ":7400", Cluster: cluster.Recorded(troubled{registry, &d.trouble}), Logger: hclog.NewNullLogger(),
		}, on)
		if err != nil {
			d.t.Fatal(err)
		}
		d.t.Cleanup(func() { n.Close() })
		d.nodes = append(d.nodes, n)
	}
	time.Sleep(1500 * time.Millisecond)
	for _, name := range names {
		d.put(name)
	}
}

// remove deletes the oldest pods at once: each is Terminating until its node has closed.
func (d *deployment) remove(pods int) {
	var ending sync.WaitGroup
	for _, n := range d.nodes[:pods] {
		d.dead = append(d.dead, n.ID())
		ending.Go(func() {
			d.put(n.ID(), deleted)
			if err := n.Close(); err != nil {
				d.t.Error(err)
			}
			d.api.Delete("pods", n.ID())
		})
	}
	ending.Wait()
	d.silence()
	d.nodes = d.nodes[pods:]
}

// lose ends the machine of the oldest pod, which stays Terminating.
func (d *deployment) lose() (pod string) {
	n := d.nodes[0]
	d.nodes, d.dead = d.nodes[1:], append(d.dead, n.ID())
	d.silence()
	d.network.Crash(n.ID())
	n.Close()
	d.put(n.ID(), deleted)
	return n.ID()
}

// votes waits until every node knows so many voters, all of which run, and their addresses.
func (d *deployment) votes(want int) {
	d.t.Helper()
	for _, n := range d.nodes {
		d.await(func() error {
			voters := slices.DeleteFunc(n.Status().Members, func(m raftlease.Member) bool { return !m.Voter })
			if len(voters) != want || slices.ContainsFunc(voters, d.ended) {
				return fmt.Errorf("status %+v, want %d voters that run", n.Status(), want)
			}
			return nil
		})
	}
}

func (d *deployment) ended(m raftlease.Member) bool {
	return !slices.ContainsFunc(d.nodes, func(n *raftlease.Node) bool { return n.ID() == m.ID && m.Address == m.ID+":7400" })
}

func (d *deployment) await(ok func() error) {
	d.t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := ok(); err == nil {
			return
		} else if time.Since(began) > time.Minute {
			d.t.Fatal(err)
		}
	}
}

// acquire has the newest pod acquire the one lease.
func (d *deployment) acquire(owner string, ttl time.Duration) lease.Grant {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(bg, time.Minute)
	defer cancel()
	g, err := d.nodes[len(d.nodes)-1].Acquire(ctx, "job", owner, ttl)
	if err != nil {
		d.t.Fatal(err)
	}
	return g
}

// keeps checks that every pod renews g.
func (d *deployment) keeps(g lease.Grant) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(bg, 5*time.Second)
	defer cancel()
	for _, n := range d.nodes {
		if _, err := n.Renew(ctx, g, g.TTL); err != nil {
			d.t.Fatal(err)
		}
	}
}

// G3, G5: while a pod is replaced, and for a ttl after that, 100 jobs in the other pods keep their leases.
func TestDeployment_RollingUpdate(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const ttl = 10 * time.Second
	inDeployment(t, func(t *testing.T, d *deployment) {
		kept := d.acquire("owner", time.Hour)
		for range 3 {
			var begun, jobs sync.WaitGroup
			replaced, finish := context.WithCancel(t.Context())
			for i := range 100 {
				n, begin := d.nodes[1+i%2], sync.OnceFunc(begun.Done)
				begun.Add(1)
				jobs.Go(func() {
					defer begin()
					err := lease.Run(t.Context(), n, lease.Job{Name: fmt.Sprint("job ", i), TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
						begin()
						<-replaced.Done()
						return context.Cause(ctx)
					})
					if err != nil {
						t.Errorf("job %d in pod %s: %v", i, n.ID(), err)
					}
				})
			}
			begun.Wait()
			d.add(1)
			d.remove(1)
			time.Sleep(ttl)
			finish()
			jobs.Wait()
		}
		d.votes(3)
		d.keeps(kept)
	})
}

// G5: from 3 pods to 5, 3, 1 and 3. The oldest go, which have the votes.
func TestDeployment_Scale(t *testing.T) {
	inDeployment(t, func(_ *testing.T, d *deployment) {
		kept := d.acquire("owner", time.Hour)
		for _, pods := range []int{5, 3, 1, 3} {
			d.add(max(0, pods-len(d.nodes)))
			d.remove(len(d.nodes) - pods)
			d.keeps(kept)
			d.votes(min(pods, 3))
		}
	})
}

// G5: a pod on a machine that is lost is replaced while it is still Terminating, and forgotten when it is deleted.
func TestDeployment_LostMachine(t *testing.T) {
	inDeployment(t, func(_ *testing.T, d *deployment) {
		kept := d.acquire("owner", time.Hour)
		lost := d.lose()
		d.keeps(kept)
		d.add(1)
		d.votes(3)
		d.api.Delete("pods", lost)
		d.await(func() error {
			if members := d.nodes[0].Status().Members; len(members) != 3 {
				return fmt.Errorf("members %+v, want three", members)
			}
			return nil
		})
		d.keeps(kept)
	})
}

// G1, G2: the next cluster forms only when the pods are deleted, and grants after the old ttl and above the old token.
func TestDeployment_AllPodsDeleted(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for name, replace := range map[string]func(t *testing.T, d *deployment){
		"in good order": func(_ *testing.T, d *deployment) {
			d.remove(3)
			d.add(3)
		},
		"after their machines were lost": func(t *testing.T, d *deployment) {
			lost := []string{d.lose(), d.lose(), d.lose()}
			d.start(3)
			time.Sleep(12 * time.Second)
			for _, n := range d.nodes {
				if n.Status().Cluster != "" || n.Started() == nil {
					t.Errorf("pod %s has started while the voters are Terminating", n.ID())
				}
			}
			for _, pod := range lost {
				d.api.Delete("pods", pod)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inDeployment(t, func(t *testing.T, d *deployment) {
				before := d.acquire("before", 30*time.Second)
				replace(t, d)
				if after := d.acquire("after", time.Minute); before.Check() == nil || after.Token <= before.Token {
					t.Errorf("token %d after %d, of which the holder says %v", after.Token, before.Token, before.Check())
				}
				d.votes(3)
			})
		})
	}
}
