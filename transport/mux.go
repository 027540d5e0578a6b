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
	http *queue
	wg   sync.WaitGroup

	accepted *admission.AcceptQueue
	clients  *admission.Conns // HTTP connections
	members  *admission.Conns
	refusals admission.Refusals
	crowded  admission.Refusals // for evictions

	// New connections and client requests wait here for idle time. The queues are separate so that
	// neither a connecting member nor a holder waits behind thousands of other callers.
	arrivals, requests, holders *admission.IdleQueue

	mu       sync.Mutex
	closed   bool
	services map[byte]*service // by first byte; none while the node is in no cluster
	unknown  []arrival         // in their handshake, oldest first
}

// arrival is a connection with its host.
type arrival struct {
	net.Conn
	host string
}

// Limits on open connections. Each takes about 20 kB. A client has one to three, and a member fewer than ten.
const (
	maxClients = 4096
	maxMembers = 512
	maxWaiting = 4096 // in the accept queue, where each takes little more than a file descriptor
)

// service takes the members' connections of one protocol.
type service struct {
	cluster, id string // of this node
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
	ln, err := bind(cfg)
	if err != nil {
		return nil, err
	}
	m := &Mux{cfg: cfg, ln: ln, http: newQueue(ln.Addr()), services: map[byte]*service{}, accepted: admission.NewAcceptQueue(maxWaiting)}
	if _, polled := ln.(*net.TCPListener); polled {
		m.arrivals, m.requests, m.holders = admission.NewIdleQueue(), admission.NewIdleQueue(), admission.NewIdleQueue()
	}
	m.clients, m.members = admission.NewConns(maxClients, m.requests, m.holders), admission.NewConns(maxMembers, nil, nil)
	m.wg.Go(m.accept)
	m.wg.Go(m.admit)
	return m, nil
}

// Addr returns the listening address, with the actual port if Config.Addr had port 0.
func (m *Mux) Addr() net.Addr { return m.ln.Addr() }

// HTTP returns the listener for HTTP connections. Closing it rejects further ones, and does not affect
// Raft or the Link.
func (m *Mux) HTTP() net.Listener { return m.http }

// Clients returns the number of open HTTP connections, the highest number from one host, and the limit.
func (m *Mux) Clients() (open, ofOneHost, most int) { return m.clients.Use() }

// Waiting returns the number of connections that are queued for their handshake, and the limit.
func (m *Mux) Waiting() (waiting, most int) { return m.accepted.Use() }

// Close closes the port, the Raft, the Link and all connections that are still in their handshake, and
// waits for its goroutines. HTTP connections that were already accepted stay open. Close is idempotent.
func (m *Mux) Close() error {
	m.mu.Lock()
	m.closed = true
	services, unknown := m.services, m.unknown
	m.services, m.unknown = nil, nil
	m.mu.Unlock()
	err := m.ln.Close()
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	m.accepted.Close()
	m.http.Close()
	m.arrivals.Close()
	m.requests.Close()
	m.holders.Close()
	for _, c := range unknown {
		c.Close()
	}
	for _, first := range []byte{linkMagic, raftMagic} {
		if s := services[first]; s != nil {
			err = errors.Join(err, s.close())
		}
	}
	m.wg.Wait()
	return err
}

// acceptPause is the time between two tries when connections cannot be
// accepted, for want of file descriptors for example.
const acceptPause = 50 * time.Millisecond

// After each wait for idle time, one connection is accepted for every acceptEvery that the wait took, up to
// acceptBatch. So the kernel's backlog drains however slow handshakes are.
const (
	acceptEvery = 200 * time.Microsecond
	acceptBatch = 32
)

// accept moves connections from the kernel's backlog to the accept queue.
func (m *Mux) accept() {
	for due := 0; ; due-- {
		conn, err := m.ln.Accept()
		if err == nil {
			if m.accepted.Add(conn, hostOf(conn)); due <= 0 {
				began := time.Now()
				m.arrivals.Wait()
				due = int(min(time.Since(began)/acceptEvery, acceptBatch))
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
		time.Sleep(acceptPause)
	}
}

// admit starts the handshakes of queued connections in idle time.
func (m *Mux) admit() {
	for conn := m.accepted.Next(); conn != nil; conn = m.accepted.Next() {
		if m.enter(conn) {
			begun := make(chan struct{})
			m.wg.Go(func() {
				close(begun)
				m.sort(conn)
			})
			<-begun // otherwise a burst could evict its own connections before they are read
		}
		m.arrivals.Wait()
	}
}

// enter registers a handshake, and reports false after Close. Above MaxUnknown it evicts the oldest
// handshake of the host that has the most.
func (m *Mux) enter(conn net.Conn) bool {
	m.mu.Lock()
	closed := m.closed
	var oldest net.Conn
	if !closed {
		m.unknown = append(m.unknown, arrival{conn, hostOf(conn)})
		if len(m.unknown) > m.cfg.MaxUnknown {
			i := firstOfLargest(m.unknown)
			oldest = m.unknown[i].Conn
			m.unknown = slices.Delete(m.unknown, i, i+1)
		}
	}
	m.mu.Unlock()
	if closed {
		conn.Close()
	}
	if oldest != nil {
		oldest.Close()
		m.evicted(oldest, "handshakes in progress", m.cfg.MaxUnknown)
	}
	return !closed
}

// firstOfLargest returns the index of the first arrival from a host that has most.
func firstOfLargest(all []arrival) int {
	from, most := map[string]int{}, 0
	for _, a := range all {
		from[a.host]++
		most = max(most, from[a.host])
	}
	return slices.IndexFunc(all, func(a arrival) bool { return from[a.host] == most })
}

// known takes conn off the list; false when it was closed meanwhile.
func (m *Mux) known(conn net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, c := range m.unknown {
		if c.Conn == conn {
			m.unknown = append(m.unknown[:i], m.unknown[i+1:]...)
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

// newcomer is a connection whose protocol is not known yet.
type newcomer struct {
	net.Conn          // to talk over
	raw      net.Conn // as it was accepted
	peer     secure.Peer
}

// sort authenticates a connection and passes it to the service of its protocol.
func (m *Mux) sort(raw net.Conn) {
	raw.SetDeadline(time.Now().Add(m.cfg.HelloTimeout))
	// Without credentials every peer is trusted as a member.
	n := newcomer{Conn: raw, raw: raw, peer: secure.Peer{Role: secure.Member}}
	if m.cfg.Credentials != nil {
		c, err := m.cfg.Credentials.Accept(raw)
		if err != nil {
			m.turnAway(raw, err)
			return
		}
		n.Conn, n.peer = c, c.Peer()
	}
	var first [1]byte
	if _, err := n.Read(first[:]); err != nil {
		m.known(raw)
		n.Close()
		return
	}
	switch {
	case first[0] == raftMagic, first[0] == linkMagic:
		m.greet(n, first[0])
	case first[0] == tlsMagic && m.cfg.Credentials == nil:
		m.part(raw, []byte(httpRefusal("This node does not use TLS: it was started without a secret or certificate.")))
	default:
		n.SetDeadline(time.Time{})
		if !m.known(raw) {
			n.Close() // raw is closed already; what lies over it has to hear of that
			return
		}
		counted := m.count(m.clients, "client connections", n.Conn, hostOf(raw))
		m.http.put(&peeked{Conn: counted, first: first[:], peer: n.peer})
	}
}

// greet reads the rest of a hello, answers it, and gives an accepted connection
// to its service.
func (m *Mux) greet(conn newcomer, first byte) {
	h, err := readHello(conn)
	m.mu.Lock()
	s := m.services[first]
	m.mu.Unlock()
	why, reason := RefusedNotFormed, "not in a cluster yet"
	switch {
	case conn.peer.Role != secure.Member:
		why, reason = RefusedStranger, "only members may use this protocol, and the caller is "+strings.TrimSpace(conn.peer.Role.Noun()+" "+conn.peer.Doubt)
	case errors.Is(err, errVersion):
		why, reason = RefusedVersion, err.Error()
	case err != nil:
		why, reason = RefusedHello, err.Error()
	case s != nil:
		why, reason = answer(h, s.cluster, s.id)
		if err := s.nodes.check(conn.peer, h.from); why == accepted && err != nil {
			why, reason = RefusedStranger, err.Error()
		}
	}
	// Off the list before the answer: whoever was accepted must not be closed as
	// one that keeps silent.
	if !m.known(conn.raw) {
		conn.Close()
		return
	}
	if why != accepted {
		log := m.cfg.Logger.Debug
		// Members call a node that is still starting, and the former server at the address of a new one.
		if why != RefusedNotFormed && why != RefusedNode && m.refusals.News(conn.RemoteAddr()) {
			log = m.cfg.Logger.Warn
		}
		log("rejected member connection", "server", h.from, "addr", conn.RemoteAddr(), "err", reason)
	}
	_, err = conn.Write(appendReply(nil, why, reason))
	if err != nil || why != accepted {
		conn.Close()
		return
	}
	conn.SetDeadline(time.Time{})
	s.accept(m.count(m.members, "member connections", conn.Conn, ""), h.from) // members share one limit, whatever their hosts
}

// count adds conn to all, whose limit has this name.
func (m *Mux) count(all *admission.Conns, limit string, conn net.Conn, from string) *admission.Conn {
	c, closed := all.Add(conn, from)
	if closed != nil {
		_, _, most := all.Use()
		m.evicted(closed, limit, most)
	}
	return c
}

// evicted logs that the named limit has closed conn.
func (m *Mux) evicted(conn net.Conn, limit string, most int) {
	if m.crowded.News(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("too many connections: evicted one", "addr", conn.RemoteAddr(), "limit", limit, "most", most)
	}
}

// hostOf returns where a connection comes from, without its port.
func hostOf(conn net.Conn) string {
	host, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		return conn.RemoteAddr().String()
	}
	return host
}

// refused logs that a member's connection was closed because of an invalid message.
func (m *Mux) refused(conn net.Conn, from string, err error) {
	if m.refusals.News(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("rejected invalid member message", "addr", conn.RemoteAddr(), "server", from, "err", err)
	}
}

// serve makes m accept the connections that begin with first; false after Close.
func (m *Mux) serve(first byte, s *service) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.services[first] = s
	}
	return !m.closed
}

// leave makes m refuse them again.
func (m *Mux) leave(first byte, s *service) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.services[first] == s {
		delete(m.services, first)
	}
}
