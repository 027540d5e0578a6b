package membership

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/transport"
)

// machine describes how a host of a life differs from one that listens on its listed name.
type machine struct {
	wildcard   bool
	advertise  string
	clockAhead time.Duration
	firstToken uint64
	blind      atomic.Bool // it cannot reach itself, as behind a NAT without hairpinning, or before its name is in DNS
	published  bool        // its list names port 17400, which is mapped to 7400
	named      bool        // its list has DNS names, such as a.svc, whereas peers see the "IP address" a
}

const mappedPort = ":17400"

func (l *life) machine(id string) *machine {
	if l.machines[id] == nil {
		l.machines[id] = &machine{}
	}
	return l.machines[id]
}

// OpenConfig hides the method of nodetest.Cluster, so that life.start applies the machine's description.
func (l *life) OpenConfig(cfg raftlease.Config) (*raftlease.Node, error) {
	m, on := l.machine(cfg.ID), l.Host(l.Config(cfg.ID))
	on.Network = machineNetwork{on.Network, cfg.ID, m}
	cfg.FirstToken, on.Date = m.firstToken, func() time.Time { return time.Now().Add(m.clockAhead) }
	if m.wildcard {
		cfg.Listen, cfg.Insecure = ":7400", cfg.Secret == ""
	}
	if m.advertise != "" {
		cfg.Advertise = m.advertise
	}
	if list := cfg.Cluster.Founders(); m.published && len(list) > 0 {
		cfg.Cluster = raftlease.Founders(strings.ReplaceAll(strings.Join(list, ","), ":7400", mappedPort))
	}
	if list := cfg.Cluster.Founders(); m.named && len(list) > 0 {
		cfg.Cluster = raftlease.Founders(strings.ReplaceAll(strings.Join(list, ","), ":", ".svc:"))
	}
	return hosted.Open(cfg, on)
}

type machineNetwork struct {
	transport.Network
	host string
	*machine
}

func (n machineNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	if host = strings.TrimSuffix(host, ".svc"); host == n.host && n.blind.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return n.Network.Dial(ctx, host+":7400")
}

func (n machineNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(n.host + ":7400")
	if err != nil || !n.wildcard {
		return l, err
	}
	return wildcardListener{l}, nil
}

type wildcardListener struct{ net.Listener }

func (wildcardListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6unspecified, Port: 7400} }

func (l *life) each(ids string, f func(*machine)) {
	for id := range strings.SplitSeq(ids, "") {
		f(l.machine(id))
	}
}

func wildcard(m *machine)  { m.wildcard, m.named = true, true }
func blind(m *machine)     { m.blind.Store(true) }
func sighted(m *machine)   { m.blind.Store(false) }
func published(m *machine) { m.published, m.named = true, false }
