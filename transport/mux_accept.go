package transport

import (
	"errors"
	"net"
	"time"

	"github.com/raftlease/raftlease/internal/network/admission"
)

// Limits on open connections. Each connection takes about 20 kB. A client opens one to three connections, and a member
// fewer than ten.
const (
	maxClientConns = 4096
	maxMemberConns = 512
	maxQueuedConns = 4096 // a connection in the accept queue takes little more than a file descriptor
)

// acceptRetryDelay is the pause after Accept has failed, for example for lack of file descriptors.
const acceptRetryDelay = 50 * time.Millisecond

// The accept loop waits for a free processor between batches. The longer it waited, the larger the next batch: one
// connection for each waitPerAccept, up to maxAcceptBatch. So the kernel's backlog drains even when handshakes are
// slow.
const (
	waitPerAccept  = 200 * time.Microsecond
	maxAcceptBatch = 32
)

// acceptLoop moves connections from the kernel's backlog to the accept queue.
func (m *Mux) acceptLoop() {
	for batchLeft := 0; ; batchLeft-- {
		conn, err := m.ln.Accept()
		if err == nil {
			m.acceptQueue.Add(conn, hostOf(conn))
			if batchLeft <= 0 {
				began := time.Now()
				m.newConnQueue.Wait()
				batchLeft = int(min(time.Since(began)/waitPerAccept, maxAcceptBatch))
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

// addConn adds conn to set, and logs the eviction if that closes another connection. limit names the set's limit in the
// log.
func (m *Mux) addConn(set *admission.Conns, limit string, conn net.Conn, host string) *admission.Conn {
	c, evicted := set.Add(conn, host)
	if evicted != nil {
		_, _, maxConns := set.Use()
		m.logEviction(evicted, limit, maxConns)
	}
	return c
}

// logEviction logs that conn was closed because the named connection limit was reached.
func (m *Mux) logEviction(conn net.Conn, limit string, maxConns int) {
	if m.evictionLogLimiter.ShouldLog(conn.RemoteAddr()) {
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
