package membership

import (
	"maps"
	"net"
	"slices"
	"time"
)

// A node that listens on a wildcard host has to find the address at which others reach it. It
// takes the best of these sources, and tells the others when a better one turns up:
//
//  1. An address from the list of founders or from the registry that leads to this process.
//  2. The source host that a peer saw, unless that is evidently a proxy's.
//  3. The address of the interface that has the default route.

// isAt notes that this node answers at addr.
func (m *Membership) isAt(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case slices.Contains(m.cfg.Cluster.Founders(), addr), !m.verified && slices.Contains(m.found, addr):
		m.address, m.verified = addr, true
	case m.address == "":
		m.address = addr
	}
}

// isSeenAt notes what the peer at the address peer reports about this node: the founder's address
// at which it reaches this node, or only the source host of this node's connection.
func (m *Membership) isSeenAt(peer, seen string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, _, err := net.SplitHostPort(seen); err == nil {
		if list := m.cfg.Cluster.Founders(); slices.Contains(list, seen) && !slices.Contains(list, m.address) {
			m.address, m.verified = seen, true
		}
		return
	}
	if addr := m.withPort(seen); seen != "" && m.address == "" && !proxied(addr, peer) {
		m.address = addr
	}
}

// proxied reports whether source, as the peer at the address peer saw it, is that of a proxy
// beside the peer. An inbound sidecar connects from loopback or from the peer's own address.
func proxied(source, peer string) bool { return source == peer || loopback(source) && !loopback(peer) }

// guessAddress gives a node that still has no address that of its default route.
func (m *Membership) guessAddress() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.address == "" {
		m.address = m.withPort(ownHost())
	}
}

// withPort returns host with the port on which this node listens.
func (m *Membership) withPort(host string) string {
	_, port, _ := net.SplitHostPort(m.cfg.Listen)
	return net.JoinHostPort(host, port)
}

// ownHost returns the address of the interface that has the default route. It sends nothing.
func ownHost() string {
	for _, far := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // reserved for documentation (RFC 5737, 3849)
		if conn, err := net.Dial("udp", far); err == nil {
			defer conn.Close()
			return conn.LocalAddr().(*net.UDPAddr).IP.String()
		}
	}
	addrs, _ := net.InterfaceAddrs() // a closed network has no default route
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

// wildcard reports whether addr is no address that others can dial.
func wildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err != nil || host == "" || net.ParseIP(host).IsUnspecified()
}

func loopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// addresses returns where others may be.
func (m *Membership) addresses() []string { return m.addressesWithout(nil) }

// addressesWithout leaves out the addresses of skipped, unless another server may be at one.
func (m *Membership) addressesWithout(skipped []Member) []string {
	seen := map[string]bool{}
	for _, s := range m.book.identity().Servers {
		seen[s.Address] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range m.found {
		seen[addr] = true
	}
	for _, s := range skipped {
		delete(seen, s.Address)
	}
	// A server that comes back at a new address waits until it is found there.
	for _, addr := range slices.Concat(m.cfg.Cluster.Founders(), recent(m.callers), recent(m.hints)) {
		seen[addr] = true
	}
	delete(seen, "")
	if list := m.cfg.Cluster.Founders(); slices.Contains(list, m.address) || len(list) == 0 && m.verified {
		delete(seen, m.address) // otherwise this node has yet to find itself
	}
	return slices.Sorted(maps.Keys(seen))
}

// note records that a node is or was at addr. When the map is full, an arbitrary entry is evicted.
func note(at map[string]time.Time, addr string) {
	if addr == "" {
		return
	}
	if _, known := at[addr]; !known && len(at) >= maxCallers {
		for old := range at {
			delete(at, old)
			break
		}
	}
	at[addr] = time.Now()
}

// recent forgets what is older than callerTime and returns the rest.
func recent(at map[string]time.Time) []string {
	maps.DeleteFunc(at, func(_ string, t time.Time) bool { return time.Since(t) > callerTime })
	return slices.Sorted(maps.Keys(at))
}
