package transport

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/admission"
)

// RaftConfig configures [NewRaft]. Cluster, ID and Address are required.
type RaftConfig struct {
	Cluster string // the cluster's ID
	ID      string // this server's ID, which is also its address in Raft
	// Address returns the network address of the server with this ID, or false if it is not known yet.
	Address func(id string) (addr string, ok bool)
	// Nodes is used to check a peer's certificate against the ID that it claims. Nil disables the check.
	Nodes Nodes

	// Promised returns the highest term that this server knows, and Confirm asks another server for its
	// highest term. A message with an implausibly high term is rejected unless its sender confirms that
	// term. Set both, or neither to accept every term.
	Promised func() uint64
	Confirm  func(ctx context.Context, id string) (promised uint64, err error)

	// Timeout limits a dial, and one message with its response. It defaults to 2 s. A large message gets
	// another second for every 64 KiB.
	Timeout time.Duration
	// Extra returns the time to add to Timeout while this process or its peers are slow. It may be nil.
	Extra func() time.Duration
	// IdleTimeout is how long an inbound connection may be idle. It defaults to 2 min.
	IdleTimeout time.Duration
	// MaxPool is the number of idle connections kept for each peer. It defaults to 3.
	MaxPool int
	// Logger defaults to no logging.
	Logger hclog.Logger

	// Advertise is ignored.
	//
	// Deprecated: Members find each other through Address, and Raft knows a server by its ID.
	Advertise string
}

func (c RaftConfig) withDefaults() RaftConfig {
	if c.Timeout == 0 {
		c.Timeout = 2 * time.Second
	}
	if c.IdleTimeout == 0 {
		c.IdleTimeout = 2 * time.Minute
	}
	if c.Extra == nil {
		c.Extra = noExtra
	}
	if c.MaxPool == 0 {
		c.MaxPool = 3
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

func noExtra() time.Duration { return 0 }

// slowestLink is the lowest bandwidth between members at which messages arrive in time, in bytes a second.
const slowestLink = 64 << 10

// transferTime returns how long n bytes may take.
func transferTime(n int) time.Duration { return time.Duration(n) * time.Second / slowestLink }

// Raft is the raft.Transport of a node. It is plumbing, and safe for concurrent use. It wraps
// raft.NetworkTransport, with four differences on which leases depend:
//
//   - Heartbeats have no fast path. The fast path runs beside Raft's main loop, so a term can go
//     backwards after a vote (hashicorp/raft issue 695).
//   - Only one append is in flight for each follower. Pipelining can deadlock replication after a
//     rejected append (issue 612). Packing many commands into one entry makes up for it.
//   - A connection begins with a handshake that checks the cluster and server IDs.
//   - Inbound messages are size-limited and validated before Raft sees them.
type Raft struct {
	*raft.NetworkTransport
	mux      *Mux
	streams  *streams
	received chan raft.RPC
	ended    chan string
	arriving *admission.Bytes
	led      atomic.Uint64 // the last term in which this server led
}

// maxArriving limits the bytes of incomplete inbound messages. Members never send that much at once.
const maxArriving = 32 << 20

// maxEnded is how many ids wait in the channel of Disconnected.
const maxEnded = 16

// NewRaft makes m accept Raft connections for server cfg.ID of cfg.Cluster. A Mux has at most one Raft at
// a time. After the Raft is closed, m rejects these connections again. Closing m also closes the Raft.
func NewRaft(m *Mux, cfg RaftConfig) *Raft {
	cfg = cfg.withDefaults()
	s := newStreams(m.cfg.Network, cfg)
	r := &Raft{mux: m, streams: s, received: make(chan raft.RPC), ended: make(chan string, maxEnded), arriving: admission.NewBytes(maxArriving), NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider:   s,
		Logger:                  cfg.Logger,
		Stream:                  s,
		MaxPool:                 cfg.MaxPool,
		MaxRPCsInFlight:         1,
		Timeout:                 cfg.Timeout,
		MsgpackUseNewTimeFormat: true,
	})}
	v := &service{cfg.Cluster, cfg.ID, cfg.Nodes, r.accept, r.Close}
	s.emptyPool = r.CloseStreams
	s.left = func() { m.leave(raftMagic, v) }
	if !m.serve(raftMagic, v) {
		r.Close()
	}
	return r
}

// accept serves a connection that another member opened.
func (r *Raft) accept(conn net.Conn, from string) {
	defer conn.Close()
	if !r.streams.enter(conn) {
		return
	}
	defer r.streams.inbound.Done()
	defer r.streams.forget(conn)
	cfg := r.streams.cfg
	in := &inbound{Conn: conn, from: from, to: r, idle: cfg.IdleTimeout, stall: stallFactor * cfg.Timeout}
	if err := in.serve(); err != nil {
		r.mux.refused(conn, from, err)
	}
	select {
	case r.ended <- from:
	default:
	}
}

// Disconnected returns a channel that receives a member's server ID whenever an inbound connection from
// that member ends. IDs are dropped while the channel is full.
func (r *Raft) Disconnected() <-chan string { return r.ended }

// Consumer implements raft.Transport.
func (r *Raft) Consumer() <-chan raft.RPC { return r.received }

// AppendEntries implements raft.Transport.
func (r *Raft) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	r.led.Store(q.Term)
	return r.insist(func() error { return r.NetworkTransport.AppendEntries(id, at, q, a) })
}

// RequestVote implements raft.Transport.
func (r *Raft) RequestVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return r.insist(func() error { return r.NetworkTransport.RequestVote(id, at, q, a) })
}

// RequestPreVote implements raft.WithPreVote.
func (r *Raft) RequestPreVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return r.insist(func() error { return r.NetworkTransport.RequestPreVote(id, at, q, a) })
}

// TimeoutNow implements raft.Transport.
func (r *Raft) TimeoutNow(id raft.ServerID, at raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return r.insist(func() error { return r.NetworkTransport.TimeoutNow(id, at, q, a) })
}

// insist repeats a request until it has had a new connection, or has taken the time of one message. The
// pooled connections may have been reset long ago, and each would otherwise cost a heartbeat or a vote.
// Raft tolerates a duplicate of any message.
func (r *Raft) insist(request func() error) (err error) {
	cfg := r.streams.cfg
	for began, left := time.Now(), cfg.MaxPool; ; left-- {
		if err = request(); err == nil || left == 0 || time.Since(began) >= cfg.Timeout+cfg.Extra() {
			return err
		}
	}
}

// Close closes all Raft connections, including those with a request in flight, and waits for their
// handlers. It is idempotent.
func (r *Raft) Close() error {
	err := r.NetworkTransport.Close()
	r.CloseStreams() // hashicorp's Close leaves the connections in its pool open
	r.streams.end()
	return err
}

// EncodePeer implements raft.Transport. It returns addr unchanged.
func (*Raft) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }
