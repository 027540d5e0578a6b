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

// Mux is one listening port that tells the connections of raft, of the members'
// link and of HTTP apart by their first byte. Safe for concurrent use.
type Mux struct {
	cfg  Config
	ln   net.Listener
	http *queue
	wg   sync.WaitGroup

	lobby    *admission.Lobby
	clients  *admission.Conns // that speak HTTP
	members  *admission.Conns
	refusals admission.Refusals
	crowded  admission.Refusals // of hosts whose connections a limit has closed

	// Where new connections and requests over HTTP give way to holders and members. There are three
	// lines, so that neither a member that connects nor a busy holder waits behind thousands of callers.
	arrivals, requests, holders *admission.Line

	mu       sync.Mutex
	closed   bool
	services map[byte]*service // by first byte; none while the node is in no cluster
	unknown  []arrival         // have not said what they are, the oldest first
}

// arrival is a connection with its host.
type arrival struct {
	net.Conn
	host string
}

// How many connections may be open at a time. Each takes some 20 kB. A client has one, a busy
// one up to three, and a member less than ten.
const (
	maxClients = 4096
	maxMembers = 512
	maxWaiting = 4096 // in the lobby, where each takes little more than a file descriptor
)

// service takes the members' connections of one protocol.
type service struct {
	cluster, id string // of this node
	nodes       Nodes
	accept      func(conn net.Conn, from string)
	close       func() error
}

// Listen opens the port. HTTP connections wait for somebody to accept them from
// HTTP; those of members are refused as "not in a cluster yet" until NewRaft and
// NewLink.
// Errors name the address: one that is in use, one that is not loopback without
// Insecure.
func Listen(cfg Config) (*Mux, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	ln, err := bind(cfg)
	if err != nil {
		return nil, err
	}
	m := &Mux{cfg: cfg, ln: ln, http: newQueue(ln.Addr()), services: map[byte]*service{},
		lobby: admission.NewLobby(maxWaiting), clients: admission.NewConns(maxClients), members: admission.NewConns(maxMembers)}
	if _, polled := ln.(*net.TCPListener); polled {
		m.arrivals, m.requests, m.holders = admission.OpenLine(), admission.OpenLine(), admission.OpenLine()
	}
	m.wg.Go(m.accept)
	m.wg.Go(m.admit)
	return m, nil
}

// Addr returns the address listened on, with the port that was taken.
func (m *Mux) Addr() net.Addr { return m.ln.Addr() }

// HTTP returns the listener of the connections that are not a member's. Closing
// it refuses them and leaves the members alone.
func (m *Mux) HTTP() net.Listener { return m.http }

// Clients returns how many connections speak HTTP, in all and from the host that has most, and how many may.
func (m *Mux) Clients() (open, ofOneHost, most int) {
	return m.clients.Len(), m.clients.Largest(), m.clients.Max()
}

// Waiting returns how many new connections wait for their handshake, and how many may.
func (m *Mux) Waiting() (waiting, most int) { return m.lobby.Use() }

// Close gives the port back, closes the Raft, the Link and the connections that
// have not said what they are, and waits for its goroutines. HTTP connections that were
// accepted stay with whoever accepted them. Idempotent.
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
	m.lobby.Close()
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

// After waiting in line, one connection is accepted for each acceptEvery that this took, at most acceptBatch.
// So the backlog moves however slow handshakes are, and the lobby stays empty while they are fast.
const (
	acceptEvery = 200 * time.Microsecond
	acceptBatch = 32
)

// accept empties the system's backlog into the lobby.
func (m *Mux) accept() {
	for due := 0; ; due-- {
		conn, err := m.ln.Accept()
		if err == nil {
			if m.lobby.Add(conn, hostOf(conn)); due <= 0 {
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

// admit takes connections from the lobby as fast as there is time for them.
func (m *Mux) admit() {
	for conn := m.lobby.Next(); conn != nil; conn = m.lobby.Next() {
		if m.enter(conn) {
			begun := make(chan struct{})
			m.wg.Go(func() {
				close(begun)
				m.sort(conn)
			})
			<-begun // else, while nobody waits in line, a burst would displace itself unread
		}
		m.arrivals.Wait()
	}
}

// enter notes a new connection. One too many closes the oldest of those that
// keep silent, of the host that has most.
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
		m.displaced(oldest, "connections in their handshake", m.cfg.MaxUnknown)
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

// Dial connects to another node as this one does, with its credentials.
func (m *Mux) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return m.cfg.Network.Dial(ctx, addr)
}

// newcomer is a connection that has not said what it is.
type newcomer struct {
	net.Conn          // to talk over
	raw      net.Conn // as it was accepted
	peer     secure.Peer
}

// sort finds out who calls and for what, and hands the connection on.
func (m *Mux) sort(raw net.Conn) {
	raw.SetDeadline(time.Now().Add(m.cfg.HelloTimeout))
	// Without credentials everybody is trusted who reaches the port.
	n := newcomer{Conn: raw, raw: raw, peer: secure.Peer{Role: secure.Member}}
	if m.cfg.Credentials != nil {
		paced := m.arrivals.Pace(raw, nil)
		c, err := m.cfg.Credentials.Accept(paced)
		paced.Prefer() // from now on it is in no line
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
		m.part(raw, []byte(httpRefusal("This node does not encrypt: it was started without a secret.")))
	default:
		n.SetDeadline(time.Time{})
		if !m.known(raw) {
			n.Close() // raw is closed already; what lies over it has to hear of that
			return
		}
		counted := m.count(m.clients, "connections of clients", n.Conn, hostOf(raw))
		m.http.put(&peeked{Paced: m.requests.Pace(counted, m.holders), first: first[:], peer: n.peer})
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
		why, reason = RefusedStranger, "this node talks to members, not to "+strings.TrimSpace(conn.peer.Role.Noun()+" "+conn.peer.Doubt)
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
		log("refused a member's connection", "server", h.from, "addr", conn.RemoteAddr(), "err", reason)
	}
	_, err = conn.Write(appendReply(nil, why, reason))
	if err != nil || why != accepted {
		conn.Close()
		return
	}
	conn.SetDeadline(time.Time{})
	s.accept(m.count(m.members, "connections of members", conn.Conn, ""), h.from) // from where says nothing: anybody could name anyone
}

// count adds conn to all, whose limit has this name.
func (m *Mux) count(all *admission.Conns, limit string, conn net.Conn, from string) *admission.Conn {
	c, closed := all.Add(conn, from)
	if closed != nil {
		m.displaced(closed, limit, all.Max())
	}
	return c
}

// displaced logs that a limit has closed conn.
func (m *Mux) displaced(conn net.Conn, limit string, most int) {
	if m.crowded.News(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("too many connections: closed one to make room", "addr", conn.RemoteAddr(), "limit", limit, "most", most)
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

// refused tells that a connection said what no member says, and was closed for it.
func (m *Mux) refused(conn net.Conn, from string, err error) {
	if m.refusals.News(conn.RemoteAddr()) {
		m.cfg.Logger.Warn("refused what came as a member's message, and closed the connection", "addr", conn.RemoteAddr(), "server", from, "err", err)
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
