//go:build unix

package cluster

import (
	"context"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/netns"
	"github.com/raftlease/raftlease/internal/testkit/relay"
	"github.com/raftlease/raftlease/transport"
)

// links are the network paths between node processes. Each path goes through a relay, which can delay its traffic. If
// the machine allows, each node has its own network namespace and a cut drops packets. Otherwise all nodes are on
// loopback, and the relay blocks the traffic.
type links struct {
	t          testing.TB
	ids        []string
	hosts      *netns.Net // nil for loopback
	addrs      map[string]string
	directions map[netPath]*relay.Direction
	routes     map[string]map[string]string // for each node, the relay's address for each peer address
	resolvConf string                       // the nodes' resolver configuration; empty unless they are listed by name
}

type netPath struct{ from, to string }

func newLinks(t testing.TB, ids ...string) *links {
	t.Helper()
	hosts, err := netns.New(ids...)
	if err != nil {
		t.Logf("cuts are made by relays on loopback: %v", err)
		return newLinksOn(t, nil, ids...)
	}
	t.Log("cuts are made by nftables between network namespaces")
	t.Cleanup(hosts.Close)
	return newLinksOn(t, hosts, ids...)
}

// newLinksOn is like newLinks for the given hosts, or for loopback if hosts is nil.
func newLinksOn(t testing.TB, hosts *netns.Net, ids ...string) *links {
	t.Helper()
	l := &links{t: t, ids: ids, hosts: hosts, addrs: map[string]string{}, directions: map[netPath]*relay.Direction{}, routes: map[string]map[string]string{}}
	for _, id := range ids {
		l.addrs[id] = loopback.Addr(t)
		if l.hosts != nil {
			l.addrs[id] = l.hosts.Addr(id) + ":7400"
		}
		l.routes[id] = map[string]string{}
		for _, other := range ids {
			l.directions[netPath{id, other}] = &relay.Direction{}
		}
	}
	for p := range l.directions {
		if p.from != p.to {
			l.startRelay(p)
		}
	}
	return l
}

// startRelay starts the relay for the connections that one node opens to another.
func (l *links) startRelay(p netPath) {
	l.t.Helper()
	ln, err := l.listen(p.from)
	if err != nil {
		l.t.Fatal(err)
	}
	to := l.addrs[p.to]
	r := relay.Start(ln, func(ctx context.Context) (net.Conn, error) { return l.dial(ctx, p.from, to) }, l.directions[p], l.directions[netPath{p.to, p.from}])
	l.t.Cleanup(r.Close)
	l.routes[p.from][to] = ln.Addr().String()
}

func (l *links) listen(at string) (net.Listener, error) {
	if l.hosts != nil {
		return l.hosts.Listen(at, "127.0.0.1:0")
	}
	return net.Listen("tcp", "127.0.0.1:0")
}

func (l *links) dial(ctx context.Context, from, addr string) (net.Conn, error) {
	if l.hosts != nil {
		return l.hosts.Dial(ctx, from, addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// start starts a process on the host of a node.
func (l *links) start(id string, cmd *exec.Cmd) error {
	if l == nil || l.hosts == nil {
		return cmd.Start()
	}
	if l.resolvConf != "" {
		if err := replaceResolvConf(cmd, l.resolvConf); err != nil {
			return err
		}
	}
	return l.hosts.Start(id, cmd)
}

// setCut cuts the given paths if cut is true, and restores them otherwise.
func (l *links) setCut(cut bool, paths ...netPath) {
	l.t.Helper()
	for _, p := range paths {
		if l.hosts == nil {
			l.directions[p].Cut(cut)
		} else if err := l.hosts.Cut(p.from, p.to, cut); err != nil {
			l.t.Fatal(err)
		}
	}
}

// setDelay sets the latency of these paths.
func (l *links) setDelay(d time.Duration, paths ...netPath) {
	for _, p := range paths {
		l.directions[p].Delay(d)
	}
}

// toAndFrom returns the paths to a node and the paths from it.
func (l *links) toAndFrom(id string) (to, from []netPath) {
	for _, other := range slices.Sorted(slices.Values(l.ids)) {
		if other != id {
			to, from = append(to, netPath{other, id}), append(from, netPath{id, other})
		}
	}
	return to, from
}

// routedNetwork is the network of a node process. It dials other nodes through relays.
type routedNetwork struct {
	transport.Network
	routes map[string]string
}

// Dial implements transport.Network.
func (r routedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if by, ok := r.routes[addr]; ok {
		addr = by
	}
	return r.Network.Dial(ctx, addr)
}
