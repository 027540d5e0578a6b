package platform

import (
	"context"
	"flag"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport"
)

var measure100Members = flag.Bool("largest", false, "also count the traffic of 100 members")

// traffic counts writes to connections, and their total size in bytes.
type traffic struct{ messages, bytes float64 }

func (t traffic) String() string { return fmt.Sprintf("%.1f messages, %.0f B", t.messages, t.bytes) }

// trafficMeter counts what each host sends and receives.
type trafficMeter struct {
	mu          sync.Mutex
	byHost      map[string]traffic
	dialedConns []meteredConn
}

func (m *trafficMeter) install(one *pod) {
	one.host.Network = meteredNetwork{one.host.Network, m, one.name}
}

// disconnect closes the connections among pods.
func (m *trafficMeter) disconnect(pods []*pod) {
	m.mu.Lock()
	dialed := slices.Clone(m.dialedConns)
	m.mu.Unlock()
	among := map[string]bool{}
	for _, one := range pods {
		among[one.name] = true
	}
	for _, c := range dialed {
		if among[c.network.host] && among[c.peer()] {
			c.Close()
		}
	}
}

// measureRates measures the traffic for a while, and returns each host's rate.
func (m *trafficMeter) measureRates() map[string]traffic {
	const seconds = 10
	m.mu.Lock()
	clear(m.byHost)
	m.mu.Unlock()
	time.Sleep(seconds * time.Second)
	m.mu.Lock()
	defer m.mu.Unlock()
	rates := map[string]traffic{}
	for host, t := range m.byHost {
		rates[host] = traffic{t.messages / seconds, t.bytes / seconds}
	}
	return rates
}

type meteredNetwork struct {
	transport.Network
	meter *trafficMeter
	host  string
}

func (n meteredNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.meter.mu.Lock()
	defer n.meter.mu.Unlock()
	n.meter.dialedConns = append(n.meter.dialedConns, meteredConn{conn, n})
	return meteredConn{conn, n}, nil
}

func (n meteredNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	return meteredListener{l, n}, err
}

type meteredListener struct {
	net.Listener
	network meteredNetwork
}

func (l meteredListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return meteredConn{conn, l.network}, nil
}

type meteredConn struct {
	net.Conn
	network meteredNetwork
}

func (c meteredConn) peer() string {
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	return host
}

func (c meteredConn) Write(b []byte) (int, error) {
	m := c.network.meter
	m.mu.Lock()
	for _, host := range []string{c.network.host, c.peer()} {
		m.byHost[host] = traffic{m.byHost[host].messages + 1, m.byHost[host].bytes + float64(len(b))}
	}
	m.mu.Unlock()
	return c.Conn.Write(b)
}

// measureIdleTraffic returns what the leader, another voter and the average standby send and receive per second.
func measureIdleTraffic(t *testing.T, members int) (leader, follower, standby traffic) {
	inYear(t, 2027, func(t *testing.T) {
		p, m := newPlatform(t, nodetest.TempDir(t), clustertest.NewMemory(1)), &trafficMeter{byHost: map[string]traffic{}}
		p.addPods(3, m.install)
		p.addPods(members-3, m.install)
		voters := p.awaitVoters(3)
		standbys := slices.DeleteFunc(slices.Clone(p.pods), func(one *pod) bool { return slices.Contains(voters, one) })
		time.Sleep(15*time.Second + time.Duration(members)*time.Second/5) // until the hints about new addresses have expired
		m.disconnect(standbys)                                            // close the connections from startup, which would be pinged until the idle timeout
		time.Sleep(6 * time.Second)
		rates := m.measureRates()
		leader, follower = rates[voters[0].name], rates[voters[1].name]
		for _, one := range standbys {
			standby.messages += rates[one.name].messages / float64(len(standbys))
			standby.bytes += rates[one.name].bytes / float64(len(standbys))
		}
		for _, one := range p.pods {
			nodetest.Parts(one.Node).Cancel(lease.ErrClosed) // skip the graceful shutdown, because no vote needs to move
		}
	})
	t.Logf("%3d members: leader %v; follower %v; standby %v", members, leader, follower, standby)
	return leader, follower, standby
}

// In an idle cluster, a standby's traffic does not depend on the number of members. A voter's traffic grows linearly
// with that number.
func TestTraffic_GrowsLinearly(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	sizes := []int{30}
	if *measure100Members {
		sizes = append(sizes, 100)
	}
	measureIdleTraffic(t, 3)
	leader10, follower10, standby10 := measureIdleTraffic(t, 10)
	for _, n := range sizes {
		peers := float64(n-1) / 9
		scale := func(at10 traffic) traffic { return traffic{peers * at10.messages, peers * at10.bytes} }
		leader, follower, standby := measureIdleTraffic(t, n)
		for role, c := range map[string]struct{ got, want traffic }{
			"leader": {leader, scale(leader10)}, "follower": {follower, scale(follower10)}, "standby": {standby, standby10},
		} {
			const tolerance = 1.2
			if c.got.messages > tolerance*c.want.messages || c.got.bytes > tolerance*c.want.bytes {
				t.Errorf("%s of %d members: %v per second, want at most %v", role, n, c.got, c.want)
			}
		}
	}
}
