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

// recordOwnAddress records that a probe to addr reached this process.
func (m *Membership) recordOwnAddress(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case slices.Contains(m.cfg.Cluster.Founders(), addr), !m.addressVerified && slices.Contains(m.listed, addr):
		m.address, m.addressVerified = addr, true
	case m.address == "":
		m.address = addr
	}
}

// recordSeenAddress records where the node at the address peer sees this node. seen is either the founder's address at
// which the peer reaches this node, or only the source host of this node's connection.
func (m *Membership) recordSeenAddress(peer, seen string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, _, err := net.SplitHostPort(seen); err == nil {
		if list := m.cfg.Cluster.Founders(); slices.Contains(list, seen) && !slices.Contains(list, m.address) {
			m.address, m.addressVerified = seen, true
		}
		return
	}
	if addr := m.withPort(seen); seen != "" && m.address == "" && !isProxyAddress(addr, peer) {
		m.address = addr
	}
}

// isProxyAddress reports whether source, as the node at the address peer saw it, belongs to a proxy beside that node.
// An inbound sidecar connects from loopback or from the peer's own address.
func isProxyAddress(source, peer string) bool {
	return source == peer || isLoopback(source) && !isLoopback(peer)
}

// guessAddress falls back to the address of the default route if the node still has no address.
func (m *Membership) guessAddress() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.address == "" {
		m.address = m.withPort(defaultRouteHost())
	}
}

// withPort joins host and the port on which this node listens.
func (m *Membership) withPort(host string) string {
	_, port, _ := net.SplitHostPort(m.cfg.Listen)
	return net.JoinHostPort(host, port)
}

// defaultRouteHost returns the IP address of the interface that has the default route. It sends no packets.
func defaultRouteHost() string {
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

// isWildcard reports whether addr lacks a host that other nodes could dial.
func isWildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err != nil || host == "" || net.ParseIP(host).IsUnspecified()
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// probeTargets returns all addresses at which other nodes may be, in sorted order.
func (m *Membership) probeTargets() []string { return m.probeTargetsExcept(nil) }

// probeTargetsExcept is probeTargets without the addresses of skipped, unless another server may be at one of them.
func (m *Membership) probeTargetsExcept(skipped []Member) []string {
	seen := map[string]bool{}
	for _, s := range m.ids.identity().Servers {
		seen[s.Address] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, addr := range m.listed {
		seen[addr] = true
	}
	for _, s := range skipped {
		delete(seen, s.Address)
	}
	// A server that comes back at a new address waits until it is found there.
	for _, addr := range slices.Concat(m.cfg.Cluster.Founders(), recentAddresses(m.callers), recentAddresses(m.hints)) {
		seen[addr] = true
	}
	delete(seen, "")
	if list := m.cfg.Cluster.Founders(); slices.Contains(list, m.address) || len(list) == 0 && m.addressVerified {
		delete(seen, m.address) // otherwise this node has yet to find itself
	}
	return slices.Sorted(maps.Keys(seen))
}

// rememberAddress records that a node is or was at addr. When the map is full, an arbitrary entry is evicted.
func rememberAddress(at map[string]time.Time, addr string) {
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

// recentAddresses forgets what is older than callerTime and returns the rest.
func recentAddresses(at map[string]time.Time) []string {
	maps.DeleteFunc(at, func(_ string, t time.Time) bool { return time.Since(t) > callerRetention })
	return slices.Sorted(maps.Keys(at))
}
