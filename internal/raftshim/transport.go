package raftshim

import (
	"context"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/failover"
)

// Transport carries raft's messages.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// raftTransport is the transport under raft. It decides when appends are sent (append.go), adjusts
// incoming messages (deliver.go), and connects raft to the failure detector (election.go).
type raftTransport struct {
	Transport
	cfg      Config
	raft     *raft.Raft
	detector *failover.Detector

	local     chan localCommand     // to receive, from the failure detector
	next      chan raft.RPC         // from receive to deliver
	received  chan raft.RPC         // from there to raft
	responses chan raft.RPCResponse // from raft to deliver
	started   chan struct{}         // closed when t.raft is set
	ctx       context.Context       // ends when raft has stopped
	stop      context.CancelFunc
	work      sync.WaitGroup

	proposals proposalGate
	yielding  atomic.Bool            // leadership is being handed over
	adding    atomic.Pointer[string] // the server whose addition is not committed yet; nil for none
	appends   sync.Map               // by id, how long a member last took to store entries

	mu     sync.Mutex
	peers  map[raft.ServerID]*peer
	stored uint64 // the index of the last entry that raft has begun to store
}

func newRaftTransport(cfg Config) *raftTransport {
	t := &raftTransport{
		Transport: cfg.Transport, cfg: cfg, local: make(chan localCommand), next: make(chan raft.RPC), received: make(chan raft.RPC),
		responses: make(chan raft.RPCResponse, 1), started: make(chan struct{}), peers: map[raft.ServerID]*peer{},
	}
	t.detector = failover.New(failover.Config{
		Self: cfg.Self, Timeout: cfg.SilenceTimeout, Raft: localRaft{t}, Peers: remoteRafts{t},
		Disconnected: cfg.Disconnected, Lag: cfg.Lag, Logger: cfg.Logger,
	})
	t.ctx, t.stop = context.WithCancel(context.Background())
	return t
}

// start lets messages through, once t.raft is set.
func (t *raftTransport) start() {
	close(t.started)
	t.work.Go(t.receive)
	t.work.Go(t.deliver)
}

// end ends what start has started, once raft has stopped. Idempotent.
func (t *raftTransport) end() {
	t.stop()
	t.work.Wait()
}

// Consumer implements raft.Transport.
func (t *raftTransport) Consumer() <-chan raft.RPC { return t.received }

// receive queues messages for raft. It responds to heartbeats and pre-vote requests itself, because
// raft responds to nothing while it writes to disk.
func (t *raftTransport) receive() {
	var waiting []raft.RPC // at most one per connection, since each sender waits for its response
	var term uint64        // the highest in which a leader has been heard
	var snapshot io.Closer // aborts the transfer of the latest snapshot
	// raft does nothing else while it waits for the rest of a snapshot, so an election aborts the transfer.
	abortSnapshot := func() {
		if snapshot != nil {
			snapshot.Close()
			snapshot = nil
		}
	}
	hear := func(leader []byte, in uint64) {
		if in > term {
			abortSnapshot()
			term = in
		}
		if in == term && in >= t.raft.CurrentTerm() {
			t.detector.Heard(string(leader), in)
		}
	}
	for {
		var next raft.RPC
		var pass chan raft.RPC // nil while nothing waits
		if len(waiting) > 0 {
			next, pass = waiting[0], t.next
		}
		select {
		case rpc := <-t.Transport.Consumer():
			switch q := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				hear(q.ID, q.Term)
				if t.answerHeartbeat(rpc, q) {
					continue
				}
			case *raft.InstallSnapshotRequest:
				hear(q.ID, q.Term)
				abortSnapshot() // its sender has given up on it
				snapshot, _ = rpc.Reader.(io.Closer)
			case *raft.RequestPreVoteRequest:
				t.answerPreVote(rpc, q)
				continue
			case *raft.RequestVoteRequest:
				if q.Term > term {
					abortSnapshot()
				}
			case *raft.TimeoutNowRequest:
				rpc = t.acceptTransfer(rpc, q)
			}
			waiting = append(waiting, rpc)
		case command := <-t.local:
			if command.election {
				abortSnapshot()
			}
			waiting = append(waiting, raft.RPC{Command: command})
		case pass <- next:
			waiting = waiting[1:]
		case <-t.ctx.Done(): // the transport is closed, and answers its callers
			return
		}
	}
}

// answerHeartbeat responds to q if it is a heartbeat of the leader that raft follows, and reports whether
// it did. The response only says that this server is up: no commit, vote or quorum check relies on it.
func (t *raftTransport) answerHeartbeat(rpc raft.RPC, q *raft.AppendEntriesRequest) bool {
	if len(q.Entries) > 0 || q.PrevLogEntry > 0 || q.LeaderCommitIndex > 0 {
		return false
	}
	if _, leader := t.raft.LeaderWithID(); string(leader) != string(q.ID) || t.raft.CurrentTerm() != q.Term {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: anonymous, Term: q.Term, Success: true}, nil)
	return true
}
