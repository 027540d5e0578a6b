package transport

import (
	"errors"
	"net"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
)

// Limits on open connections. Each takes about 20 kB. A client has one to three, and a member fewer than ten.
const (
	maxClients = 4096
	maxMembers = 512
	maxWaiting = 4096 // in the accept queue, where each takes little more than a file descriptor
)

// acceptRetryDelay is the pause after Accept has failed, for example for lack of file descriptors.
const acceptRetryDelay = 50 * time.Millisecond

// After each wait for idle time, one connection is accepted for every acceptEvery that the wait took, up to
// acceptBatch. So the kernel's backlog drains however slow handshakes are.
const (
	acceptEvery = 200 * time.Microsecond
	acceptBatch = 32
)

// acceptLoop moves connections from the kernel's backlog to the accept queue.
func (m *Mux) acceptLoop() {
	for batchLeft := 0; ; batchLeft-- {
		conn, err := m.ln.Accept()
		if err == nil {
			m.accepted.Add(conn, hostOf(conn))
			if batchLeft <= 0 {
				began := time.Now()
				m.newConnQueue.Wait()
				batchLeft = int(min(time.Since(began)/acceptEvery, acceptBatch))
			}
			continue
		}
		m.mu.Lock()
		closed := m.closed
		m.mu.Unlock()
		if closed {
			return
		}
		m.cfg.Logger.Warn("accept connection", "addr", m.ln.Addr(), "err", err)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		time.Sleep(acceptRetryDelay)
	}
}

// addConn adds conn to set, and logs any resulting eviction under the name limit.
func (m *Mux) addConn(set *admission.Conns, limit string, conn net.Conn, host string) *admission.Conn {
	c, evicted := set.Add(conn, host)
	if evicted != nil {
		_, _, maxConns := set.Use()
		m.logEviction(evicted, limit, maxConns)
	}
	return c
}

// logEviction logs that the named limit has closed conn.
func (m *Mux) logEviction(conn net.Conn, limit string, maxConns int) {
	if m.evictions.ShouldLog(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("too many connections: evicted one", "addr", conn.RemoteAddr(), "limit", limit, "most", maxConns)
	}
}

// hostOf returns the remote address of conn without its port.
func hostOf(conn net.Conn) string {
	host, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		return conn.RemoteAddr().String()
	}
	return host
}
