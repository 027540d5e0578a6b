package transport

import (
	"net"
	"slices"
)

// pendingHandshake is a connection that has not identified its protocol yet, with its remote host.
type pendingHandshake struct {
	net.Conn
	host string
}

// handshakeLoop starts the handshake of each queued connection, and waits for a free processor before the next.
func (m *Mux) handshakeLoop() {
	for conn := m.acceptQueue.Next(); conn != nil; conn = m.acceptQueue.Next() {
		if m.trackHandshake(conn) {
			started := make(chan struct{})
			m.wg.Go(func() {
				close(started)
				m.route(conn)
			})
			<-started // otherwise later connections of a burst could evict this one before it is read
		}
		m.newConnQueue.Wait()
	}
}

// trackHandshake registers a handshake, and returns false if m is closed. If there are more than MaxUnknown handshakes,
// it evicts the oldest handshake of the host that has the most.
func (m *Mux) trackHandshake(conn net.Conn) bool {
	m.mu.Lock()
	closed := m.closed
	var oldest net.Conn
	if !closed {
		m.handshakes = append(m.handshakes, pendingHandshake{conn, hostOf(conn)})
		if len(m.handshakes) > m.cfg.MaxUnknown {
			i := oldestOfBusiestHost(m.handshakes)
			oldest = m.handshakes[i].Conn
			m.handshakes = slices.Delete(m.handshakes, i, i+1)
		}
	}
	m.mu.Unlock()
	if closed {
		conn.Close()
	}
	if oldest != nil {
		oldest.Close()
		m.logEviction(oldest, "handshakes in progress", m.cfg.MaxUnknown)
	}
	return !closed
}

// oldestOfBusiestHost returns the index of the oldest handshake of the host that has the most.
func oldestOfBusiestHost(all []pendingHandshake) int {
	perHost, highest := map[string]int{}, 0
	for _, a := range all {
		perHost[a.host]++
		highest = max(highest, perHost[a.host])
	}
	return slices.IndexFunc(all, func(a pendingHandshake) bool { return perHost[a.host] == highest })
}

// untrackHandshake removes conn from the handshakes in progress. It returns false if conn was evicted or m was
// closed in the meantime.
func (m *Mux) untrackHandshake(conn net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, c := range m.handshakes {
		if c.Conn == conn {
			m.handshakes = append(m.handshakes[:i], m.handshakes[i+1:]...)
			return !m.closed
		}
	}
	return false
}
