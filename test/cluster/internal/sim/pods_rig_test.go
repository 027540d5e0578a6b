package sim

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/network/secure"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// addressKind says where a pod returns after a restart.
type addressKind string

const (
	newAddress addressKind = "new address"
	newIP      addressKind = "same name" // its host name resolves to a new IP address
)

// podSite is a cluster of three pods with TLS, in virtual time. Unlike a world, it has credentials.
type podSite struct {
	t        *testing.T
	secret   string
	network  *memnet.Network
	registry *clustertest.Memory // nil if the pods keep their names
	pods     []*pod
	refuse   bool // the address of a killed pod refuses connections; otherwise it is silent
	random   lockedRand
	running  sync.WaitGroup

	distance, load           atomic.Int64 // the one-way delay, and the longest scheduling delay
	leasesLost, dials, names atomic.Int64

	hostsByName sync.Map // stands for DNS
	silentHosts sync.Map
	proxied     atomic.Bool // a proxy accepts the connections to a silent host
}

type pod struct {
	id, host string
	disk     *disk
	place    *clustertest.Place
	process  *process
	node     *raftlease.Node // nil while the pod is down
}

// onPods runs script on a cluster that has settled.
func onPods(t *testing.T, kind addressKind, script func(*podSite)) {
	onStoppedPods(t, kind, func(s *podSite) {
		s.startAll()
		time.Sleep(20 * time.Second)
		script(s)
	})
}

// onStoppedPods runs script on pods that have never started.
func onStoppedPods(t *testing.T, kind addressKind, script func(*podSite)) {
	cryptotest.SetGlobalRandom(t, 1)
	synctest.Test(t, func(t *testing.T) {
		s := &podSite{t: t, secret: secure.New(), network: memnet.New(), random: lockedRand{rng: rand.New(rand.NewPCG(1, 1))}}
		if kind == newAddress {
			s.registry = clustertest.NewMemory(1)
		}
		defer func() {
			s.load.Store(0)
			s.distance.Store(0)
			for _, p := range s.pods {
				s.kill(p)
			}
			s.running.Wait()
			time.Sleep(10 * time.Second) // lets delayed messages and dials end
		}()
		for _, id := range []string{"a", "b", "c"} {
			p := &pod{id: id, disk: &disk{
				writeLatency: func() time.Duration { return time.Millisecond + s.schedulingDelay() },
				keepInFlight: func() bool { return true }, beforeWrite: func(_, _ raftstore.Records) {},
			}}
			s.pods = append(s.pods, p)
		}
		script(s)
	})
}

func (s *podSite) startAll() {
	for _, p := range s.pods {
		s.start(p)
	}
}

func (s *podSite) schedulingDelay() time.Duration {
	return time.Duration((0.5 + s.random.float()/2) * float64(s.load.Load()))
}

// burst loads all processors, and returns when the last delayed message has arrived.
func (s *podSite) burst(delay time.Duration) {
	s.load.Store(int64(delay))
	time.Sleep(5 * time.Second)
	s.load.Store(0)
	time.Sleep(3 * time.Second)
}

// start starts p on a new host.
func (s *podSite) start(p *pod) {
	p.host = fmt.Sprint(p.id, s.names.Add(1))
	cfg := raftlease.Config{
		ID: p.id, Dir: p.id, Secret: s.secret, Logger: discardLogger,
		Listen: p.id + port, Cluster: raftlease.Founders("a"+port, "b"+port, "c"+port),
	}
	if s.registry != nil {
		if p.place == nil {
			p.place = s.registry.Start(p.host)
		}
		p.place.Move(p.host)
		cfg.Listen, cfg.Cluster, cfg.Voters = p.host+port, cluster.Recorded(p.place), 3
	}
	link := memnet.Link{Delay: func() time.Duration {
		return 200*time.Microsecond + time.Duration(s.distance.Load()) + s.schedulingDelay()
	}}
	for _, other := range s.pods {
		s.network.SetLink(p.host, other.host, link)
		s.network.SetLink(other.host, p.host, link)
	}
	s.hostsByName.Store(p.id, p.host)
	p.process = &process{host: p.id}
	p.process.ctx, p.process.cancel = context.WithCancel(context.Background())
	c := &machineClock{rate: 1, start: time.Now()}
	node, err := hosted.Open(cfg, host.Host{
		Network: podNetwork{s, p.host, &p.process.crashed}, Disk: processDisk{p.disk, p.process}, Holder: c, Granter: c.elapsed,
		Yield: func() { time.Sleep(s.schedulingDelay()) },
	})
	if err != nil {
		s.t.Fatal(err)
	}
	p.node = node
}

// kill ends the process of p and resets its connections. Its address vanishes shortly afterwards.
func (s *podSite) kill(p *pod) {
	node := p.node
	if node == nil {
		return
	}
	p.node = nil
	p.process.cancel()
	p.process.crashed.Store(true)
	p.disk.detach(p.process)
	s.network.Crash(p.host)
	time.Sleep(100 * time.Millisecond)
	if !s.refuse {
		s.silentHosts.Store(p.host, true)
	}
	s.running.Go(func() { _ = node.Close() })
}

// roles waits for a leader, and returns it and the other pods. All must be running.
func (s *podSite) roles() (leader *pod, others []*pod) {
	s.grant(s.pods[0])
	for range 600 {
		if i := slices.IndexFunc(s.pods, func(p *pod) bool { return p.node.Status().State == "leader" }); i >= 0 {
			return s.pods[i], slices.Delete(slices.Clone(s.pods), i, i+1)
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.t.Fatal("no leader")
	return nil, nil
}

// grant returns how long a new grant on p takes, up to a minute.
func (s *podSite) grant(p *pod) time.Duration {
	ctx, cancel := context.WithTimeout(p.process.ctx, time.Minute)
	defer cancel()
	began := time.Now()
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if _, err := p.node.Acquire(ctx, fmt.Sprint("call-", s.names.Add(1)), "caller", lease.DefaultTTL); err == nil {
			break
		}
	}
	return time.Since(began)
}

// callOn keeps requesting grants until the present process of p ends.
func (s *podSite) callOn(p *pod) {
	present := *p
	s.running.Go(func() {
		for ; present.process.ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
			s.grant(&present)
		}
	})
}

// holdOn starts five holders with the default TTL, a second apart.
func (s *podSite) holdOn(p *pod) {
	ctx, node := p.process.ctx, p.node
	for i := range time.Duration(5) {
		s.running.Go(func() {
			time.Sleep(i * time.Second)
			job := lease.Job{Name: fmt.Sprint("job-", s.names.Add(1)), Logger: discardLogger}
			_ = lease.Run(ctx, node, job, func(held context.Context, _ lease.Grant) error {
				<-held.Done()
				if ctx.Err() == nil {
					s.leasesLost.Add(1)
				}
				return nil
			})
		})
	}
}

// podNetwork is the network as one process sees it.
type podNetwork struct {
	site    *podSite
	host    string
	crashed *atomic.Bool
}

func (n podNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.site.network.Host(n.host).Listen(n.host + port)
	return namedListener{l, addr}, err
}

// Dial resolves a name only once, as a real dial does.
func (n podNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.crashed.Load() {
		return nil, net.ErrClosed
	}
	n.site.dials.Add(1)
	to := strings.TrimSuffix(addr, port)
	if resolved, ok := n.site.hostsByName.Load(to); ok {
		to = resolved.(string)
	}
	if _, silent := n.site.silentHosts.Load(to); silent {
		if n.site.proxied.Load() {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, far) }() // ends when the dialer closes its end
			return near, nil
		}
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	return n.site.network.Host(n.host).Dial(ctx, to+port)
}
