package membership

import (
	"net"
	"slices"
)

// A node that listens on a wildcard host has to find the address at which other nodes reach it. It takes the best of
// these sources, and reports a new address when a better source turns up:
//
//  1. An address from the list of founders or from the registry that leads to this process.
//  2. The source host that a peer saw, unless that is evidently a proxy's.
//  3. The address of the interface that has the default route.

// recordOwnAddress records that a probe to addr reached this process.
func (n *localNode) recordOwnAddress(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case slices.Contains(n.cfg.Cluster.Founders(), addr), !n.addressVerified && slices.Contains(n.listedAddresses, addr):
		n.address, n.addressVerified = addr, true
	case n.address == "":
		n.address = addr
	}
}

// recordSeenAddress records this node's address as the node at peer reported it. seen is either a full address from the
// list of founders, or only the source host of this node's connection.
func (n *localNode) recordSeenAddress(peer, seen string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, _, err := net.SplitHostPort(seen); err == nil {
		founders := n.cfg.Cluster.Founders()
		if slices.Contains(founders, seen) && !slices.Contains(founders, n.address) {
			n.address, n.addressVerified = seen, true
		}
		return
	}
	if addr := n.cfg.withPort(seen); seen != "" && n.address == "" && !isProxyAddress(addr, peer) {
		n.address = addr
	}
}

// guessAddress falls back to the address of the default route if the node still has no address.
func (n *localNode) guessAddress() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.address == "" {
		n.address = n.cfg.withPort(defaultRouteHost())
	}
}

// knownAddresses returns the addresses that the registry lists, and this node's own address. own is "" while the node
// still has to find itself by probing. The caller must not modify listed.
func (n *localNode) knownAddresses() (listed []string, own string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	founders := n.cfg.Cluster.Founders()
	if slices.Contains(founders, n.address) || (len(founders) == 0 && n.addressVerified) {
		own = n.address
	}
	return n.listedAddresses, own
}

// isProxyAddress reports whether source, the origin of a connection as the node at peer saw it, belongs to a sidecar
// proxy of that node. An inbound sidecar connects from loopback or from the peer's own address.
func isProxyAddress(source, peer string) bool {
	return source == peer || (isLoopback(source) && !isLoopback(peer))
}

// withPort joins host and the port on which this node listens.
func (c *Config) withPort(host string) string {
	_, port, _ := net.SplitHostPort(c.Listen) // the node listens on it, so it is valid
	return net.JoinHostPort(host, port)
}

// defaultRouteHost returns the IP address of the interface that has the default route. It sends no packets.
func defaultRouteHost() string {
	for _, remote := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // reserved for documentation (RFC 5737, 3849)
		if conn, err := net.Dial("udp", remote); err == nil {
			defer conn.Close()
			return conn.LocalAddr().(*net.UDPAddr).IP.String()
		}
	}
	addrs, _ := net.InterfaceAddrs() // an isolated network has no default route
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
	host, _, _ := net.SplitHostPort(addr) // an invalid address is not on loopback
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
