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

// RaftConfig says who this node is to the others.
type RaftConfig struct {
	Cluster string // the id of the cluster
	ID      string // of this node, also as its address in raft
	// Address returns where a member is to be dialled, by its id; false when
	// that is not known yet.
	Address func(id string) (addr string, ok bool)
	// Nodes is what certificates are compared with. Nil to compare nothing.
	Nodes Nodes

	// Promised returns the highest term that this server knows of, and Confirm that of
	// another one, which it asks. Nil to believe every term.
	Promised func() uint64
	Confirm  func(ctx context.Context, id string) (promised uint64, err error)

	// Timeout bounds a dial, and one message with its answer. Defaults to 2 s. A large
	// message gets another second for every 64 KiB.
	Timeout time.Duration
	// Extra returns the time to add to Timeout while this process or its peers are slow. May be nil.
	Extra func() time.Duration
	// IdleTimeout is how long an inbound connection may be silent. Defaults to
	// 2 min.
	IdleTimeout time.Duration
	// MaxPool is the number of connections kept for each peer. Defaults to 3.
	MaxPool int
	// Logger defaults to none.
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

// Raft is the raft.Transport of a node: hashicorp's, with four differences that
// leases rest on.
//
//   - There is no fast path for heartbeats. hashicorp's handles them beside
//     raft's main loop, and a term can then go backwards after a vote (upstream
//     issue 695).
//   - One append is under way for each follower. Pipelining can dead-lock
//     replication after a refused append (upstream issue 612); packed entries
//     make up for it.
//   - A connection opens with a handshake over cluster and node ids.
//   - What comes is read and checked here (inbound). hashicorp's takes messages of any
//     length, and raft believes them.
type Raft struct {
	*raft.NetworkTransport
	mux      *Mux
	streams  *streams
	received chan raft.RPC
	ended    chan string
	arriving *admission.Bytes
	led      atomic.Uint64 // the last term in which this server led
}

// maxArriving is above what all members send at a time, in bytes.
const maxArriving = 32 << 20

// maxEnded is how many ids wait in the channel of Disconnected.
const maxEnded = 16

// NewRaft makes m accept raft connections for the node cfg.ID of cfg.Cluster.
// There is one for each Mux. Closing it makes m refuse them again; closing m
// closes it.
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

// Disconnected delivers the id of a member whenever a connection that it opened has ended. Ids that
// are not received in time are dropped.
func (r *Raft) Disconnected() <-chan string { return r.ended }

// Consumer implements raft.Transport.
func (r *Raft) Consumer() <-chan raft.RPC { return r.received }

// AppendEntries implements raft.Transport.
func (r *Raft) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	r.led.Store(q.Term)
	return r.NetworkTransport.AppendEntries(id, at, q, a)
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

// insist repeats a request about an election until it has had a new connection, or has taken the time of one message. Those
// in the pool may have ended long ago, with a restart of the member. raft asks once, so each would cost an election.
func (r *Raft) insist(request func() error) (err error) {
	cfg := r.streams.cfg
	for began, left := time.Now(), cfg.MaxPool; ; left-- {
		if err = request(); err == nil || left == 0 || time.Since(began) >= cfg.Timeout+cfg.Extra() {
			return err
		}
	}
}

// Close ends all raft connections, also those on which an answer is still to
// come, and waits for their handlers. Idempotent.
func (r *Raft) Close() error {
	err := r.NetworkTransport.Close()
	r.CloseStreams() // hashicorp's Close leaves the connections in its pool open
	r.streams.end()
	return err
}

// EncodePeer implements raft.Transport. What raft stores and sends is the plain
// address.
func (*Raft) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }
