package transport

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/admission"
	"github.com/raftlease/raftlease/transport/secure"
)

// Mux is a node's listening port. It authenticates each connection and routes it by its first byte to
// Raft, to the members' Link or to HTTP. It is safe for concurrent use.
type Mux struct {
	cfg  Config
	ln   net.Listener
	http *chanListener
	wg   sync.WaitGroup

	accepted  *admission.AcceptQueue
	clients   *admission.Conns // HTTP connections
	members   *admission.Conns
	refusals  admission.Refusals
	evictions admission.Refusals // rate-limits the log of evictions

	// New connections and client requests wait here for idle time. The queues are separate so that
	// neither a connecting member nor a holder waits behind thousands of other callers.
	newConnQueue, requestQueue, holderQueue *admission.IdleQueue

	mu         sync.Mutex
	closed     bool
	services   map[byte]*memberService // by first byte; empty while the node is in no cluster
	handshakes []pendingHandshake      // in progress, oldest first
}

// pendingHandshake is a connection that has not identified its protocol yet, with its remote host.
type pendingHandshake struct {
	net.Conn
	host string
}

// Limits on open connections. Each takes about 20 kB. A client has one to three, and a member fewer than ten.
const (
	maxClients = 4096
	maxMembers = 512
	maxWaiting = 4096 // in the accept queue, where each takes little more than a file descriptor
)

// memberService serves the members' connections of one protocol: Raft or the link.
type memberService struct {
	cluster, id string // this node's cluster ID and server ID
	nodes       Nodes
	accept      func(conn net.Conn, from string)
	close       func() error
}

// Listen opens the port at cfg.Addr. HTTP connections wait until they are accepted from [Mux.HTTP].
// Members are rejected with [RefusedNotFormed] until [NewRaft] and [NewLink] are called.
//
// It fails if cfg is invalid, if the address is in use, or if the address is not loopback and cfg has
// neither Credentials nor Insecure.
func Listen(cfg Config) (*Mux, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	ln, err := openListener(cfg)
	if err != nil {
		return nil, err
	}
	m := &Mux{cfg: cfg, ln: ln, http: newChanListener(ln.Addr()), services: map[byte]*memberService{}, accepted: admission.NewAcceptQueue(maxWaiting)}
	if _, polled := ln.(*net.TCPListener); polled {
		m.newConnQueue, m.requestQueue, m.holderQueue = admission.NewIdleQueue(), admission.NewIdleQueue(), admission.NewIdleQueue()
	}
	m.clients, m.members = admission.NewConns(maxClients, m.requestQueue, m.holderQueue), admission.NewConns(maxMembers, nil, nil)
	m.wg.Go(m.acceptLoop)
	m.wg.Go(m.handshakeLoop)
	return m, nil
}

// Addr returns the listening address, with the actual port if Config.Addr had port 0.
func (m *Mux) Addr() net.Addr { return m.ln.Addr() }

// HTTP returns the listener for HTTP connections. Closing it rejects further ones, and does not affect
// Raft or the Link.
func (m *Mux) HTTP() net.Listener { return m.http }

// Clients returns the number of open HTTP connections, the highest number from one host, and the limit.
func (m *Mux) Clients() (open, ofOneHost, limit int) { return m.clients.Use() }

// Waiting returns the number of connections that are queued for their handshake, and the limit.
func (m *Mux) Waiting() (waiting, limit int) { return m.accepted.Use() }

// Close closes the port, the Raft, the Link and all connections that are still in their handshake, and
// waits for its goroutines. HTTP connections that were already accepted stay open. Close is idempotent.
func (m *Mux) Close() error {
	m.mu.Lock()
	m.closed = true
	services, handshakes := m.services, m.handshakes
	m.services, m.handshakes = nil, nil
	m.mu.Unlock()
	err := m.ln.Close()
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	m.accepted.Close()
	m.http.Close()
	m.newConnQueue.Close()
	m.requestQueue.Close()
	m.holderQueue.Close()
	for _, c := range handshakes {
		c.Close()
	}
	for _, protocol := range []byte{linkMagic, raftMagic} {
		if s := services[protocol]; s != nil {
			err = errors.Join(err, s.close())
		}
	}
	m.wg.Wait()
	return err
}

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

// handshakeLoop starts the handshakes of queued connections in idle time.
func (m *Mux) handshakeLoop() {
	for conn := m.accepted.Next(); conn != nil; conn = m.accepted.Next() {
		if m.trackHandshake(conn) {
			started := make(chan struct{})
			m.wg.Go(func() {
				close(started)
				m.route(conn)
			})
			<-started // otherwise a burst could evict its own connections before they are read
		}
		m.newConnQueue.Wait()
	}
}

// trackHandshake registers a handshake, and returns false after Close. Above MaxUnknown it evicts the oldest
// handshake of the host that has the most.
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

// Dial connects to addr with this node's network and credentials. It blocks until the TLS handshake, if
// any, is complete or ctx ends.
func (m *Mux) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return m.cfg.Network.Dial(ctx, addr)
}

// unroutedConn is an accepted connection, after any TLS handshake, that has not reached its service yet.
type unroutedConn struct {
	net.Conn          // the TLS connection, or raw
	raw      net.Conn // the connection as it was accepted
	peer     secure.Peer
}

// route authenticates a connection and passes it to the service of its protocol.
func (m *Mux) route(raw net.Conn) {
	raw.SetDeadline(time.Now().Add(m.cfg.HelloTimeout))
	// Without credentials every peer is trusted as a member.
	n := unroutedConn{Conn: raw, raw: raw, peer: secure.Peer{Role: secure.Member}}
	if m.cfg.Credentials != nil {
		c, err := m.cfg.Credentials.Accept(raw)
		if err != nil {
			m.rejectFailedHandshake(raw, err)
			return
		}
		n.Conn, n.peer = c, c.Peer()
	}
	var first [1]byte
	if _, err := n.Read(first[:]); err != nil {
		m.untrackHandshake(raw)
		n.Close()
		return
	}
	switch {
	case first[0] == raftMagic, first[0] == linkMagic:
		m.routeMember(n, first[0])
	case first[0] == tlsMagic && m.cfg.Credentials == nil:
		m.replyAndClose(raw, []byte(httpRefusal("This node does not use TLS: it was started without a secret or certificate.")))
	default:
		n.SetDeadline(time.Time{})
		if !m.untrackHandshake(raw) {
			n.Close() // raw is closed already, but the TLS layer must release its state too
			return
		}
		counted := m.addConn(m.clients, "client connections", n.Conn, hostOf(raw))
		m.http.put(&peekedConn{Conn: counted, first: first[:], peer: n.peer})
	}
}

// routeMember reads the rest of a hello and replies to it. It passes an accepted connection to its service.
func (m *Mux) routeMember(conn unroutedConn, protocol byte) {
	h, err := readHello(conn)
	m.mu.Lock()
	s := m.services[protocol]
	m.mu.Unlock()
	refusal, reason := RefusedNotFormed, "not in a cluster yet"
	switch {
	case conn.peer.Role != secure.Member:
		refusal, reason = RefusedStranger, "only members may use this protocol, and the caller is "+strings.TrimSpace(conn.peer.Role.Noun()+" "+conn.peer.Doubt)
	case errors.Is(err, errVersion):
		refusal, reason = RefusedVersion, err.Error()
	case err != nil:
		refusal, reason = RefusedHello, err.Error()
	case s != nil:
		refusal, reason = checkHello(h, s.cluster, s.id)
		if err := s.nodes.check(conn.peer, h.from); refusal == accepted && err != nil {
			refusal, reason = RefusedStranger, err.Error()
		}
	}
	// Untrack before replying. Otherwise a connection could be evicted after its dialer was told that it is
	// accepted.
	if !m.untrackHandshake(conn.raw) {
		conn.Close()
		return
	}
	if refusal != accepted {
		log := m.cfg.Logger.Debug
		// These two are routine: members dial a node that is still starting, or a former server whose address was
		// reused.
		if refusal != RefusedNotFormed && refusal != RefusedNode && m.refusals.ShouldLog(conn.RemoteAddr()) {
			log = m.cfg.Logger.Warn
		}
		log("rejected member connection", "server", h.from, "addr", conn.RemoteAddr(), "err", reason)
	}
	_, err = conn.Write(appendReply(nil, refusal, reason))
	if err != nil || refusal != accepted {
		conn.Close()
		return
	}
	conn.SetDeadline(time.Time{})
	s.accept(m.addConn(m.members, "member connections", conn.Conn, ""), h.from) // members share one limit, whatever their hosts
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

// logInvalidMessage logs that a member's connection was closed because of an invalid message.
func (m *Mux) logInvalidMessage(conn net.Conn, from string, err error) {
	if m.refusals.ShouldLog(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("rejected invalid member message", "addr", conn.RemoteAddr(), "server", from, "err", err)
	}
}

// register routes the connections whose first byte is protocol to s. It returns false after Close.
func (m *Mux) register(protocol byte, s *memberService) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.services[protocol] = s
	}
	return !m.closed
}

// unregister undoes register, so that m rejects those connections again.
func (m *Mux) unregister(protocol byte, s *memberService) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.services[protocol] == s {
		delete(m.services, protocol)
	}
}
