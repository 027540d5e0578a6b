package replica

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Transport carries raft's messages.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// raftTransport is the transport under raft. It sends appends when they are due, see
// AppendEntries, and changes some requests on their way in, see ballot and deliver.
type raftTransport struct {
	Transport
	r        *Replica
	next     chan raft.RPC   // from receive to deliver
	own      chan raft.RPC   // to receive from this server itself, see inject
	received chan raft.RPC   // from there to raft
	started  chan struct{}   // closed when r.raft is set
	ctx      context.Context // ends when raft has stopped
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu     sync.Mutex
	peers  map[raft.ServerID]*peer
	stored uint64 // the index of the last entry that raft has begun to store
}

func newRaftTransport(r *Replica) *raftTransport {
	t := &raftTransport{Transport: r.cfg.Transport, r: r, next: make(chan raft.RPC), own: make(chan raft.RPC), received: make(chan raft.RPC), started: make(chan struct{})}
	t.peers = map[raft.ServerID]*peer{}
	t.ctx, t.stop = context.WithCancel(context.Background())
	return t
}

// start lets messages through, once r.raft is set.
func (t *raftTransport) start() {
	close(t.started)
	t.work.Go(t.receive)
	t.work.Go(t.deliver)
	t.work.Go(t.watchCrashes)
}

// end ends what start has started, once raft has stopped. Idempotent.
func (t *raftTransport) end() {
	t.stop()
	t.work.Wait()
}

// Consumer implements raft.Transport.
func (t *raftTransport) Consumer() <-chan raft.RPC { return t.received }

// mostWaiting is how many messages may wait for raft behind which another heartbeat is left out.
// Whoever sent it has an answer, and could send any number.
const mostWaiting = 64

// receive keeps messages in line for raft, and answers heartbeats meanwhile.
func (t *raftTransport) receive() {
	waiting := t.r.standAlone()
	heard := time.Now()    // from a leader. raft's own time of that stands still while it writes
	var term uint64        // of that leader
	var snapshot io.Closer // ends the transfer of the latest snapshot
	for {
		var next raft.RPC
		var pass chan raft.RPC // nil while nothing waits
		if len(waiting) > 0 {
			next, pass = waiting[0], t.next
		}
		select {
		case rpc := <-t.Transport.Consumer():
			abandoned := false // by its sender; raft does nothing else while it waits for the rest of a snapshot
			switch q := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				if q.Term == term && !heard.IsZero() {
					t.r.cfg.Lag.Observe(string(q.ID), max(0, time.Since(heard)-2*t.r.cfg.Timeouts.Pause))
				}
				abandoned, heard, term = q.Term > term, time.Now(), max(term, q.Term)
				if q.Term == term {
					t.r.heard.Store(new(heard))
				}
			case *raft.InstallSnapshotRequest:
				snapshot, _ = rpc.Reader.(io.Closer)
				if heard, term = time.Now(), max(term, q.Term); q.Term == term {
					t.r.heard.Store(new(heard))
				}
			default:
				abandoned = time.Since(heard) >= t.r.heartbeatTimeout()
				rpc.Command = t.r.ballot(rpc.Command, time.Since(heard))
			}
			if abandoned && snapshot != nil {
				snapshot.Close()
				snapshot = nil
			}
			next, answered := t.r.heartbeat(rpc)
			if !answered || len(waiting) < mostWaiting {
				waiting = append(waiting, next)
			}
		case rpc := <-t.own:
			if rpc.Command == nil {
				heard = time.Time{}
			} else {
				waiting = append(waiting, rpc)
			}
		case pass <- next:
			waiting = waiting[1:]
		case <-t.ctx.Done(): // the transport is closed, and answers its callers
			return
		}
	}
}

// standAlone returns the message that makes raft begin an election now, if this server is the only member:
// it need not wait to hear of a leader.
func (r *Replica) standAlone() []raft.RPC {
	m := r.Members()
	if _, voter := m.Has(r.cfg.Self); !voter || len(m.servers) > 1 {
		return nil
	}
	return []raft.RPC{timeoutNow()}
}

// timeoutNow returns the message that makes raft start an election without a pre-vote.
func timeoutNow() raft.RPC {
	now := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return raft.RPC{Command: now, RespChan: make(chan raft.RPCResponse, 1)}
}

// heartbeat answers a heartbeat of the leader that raft follows, and returns the message
// for raft, and whether it was one.
//
// raft answers nothing while it writes. A leader steps down when a majority says nothing
// for half a second, so with slow disks nobody would lead for long. This answer says no
// more than that this server is up: no entry, no vote and no confirm round rests on it.
func (r *Replica) heartbeat(rpc raft.RPC) (_ raft.RPC, answered bool) {
	q, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || len(q.Entries) > 0 || q.PrevLogEntry > 0 || q.LeaderCommitIndex > 0 {
		return rpc, false
	}
	_, leader := r.raft.LeaderWithID()
	if r.raft.State() != raft.Follower || string(leader) != string(q.ID) || r.raft.CurrentTerm() != q.Term {
		return rpc, false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: q.Term, Success: true}, nil)
	return raft.RPC{Command: q, RespChan: make(chan raft.RPCResponse, 1)}, true
}

// ballot returns a request for a vote as raft has to see it, and any other as it is.
//
// raft refuses a candidate to which its own latest configuration gives no vote. That one
// may never have been committed, and two servers could refuse each other for ever. In Raft
// a vote depends on term and log alone (Ongaro's dissertation, 4.2.2); a server that was
// removed disturbs nobody, because who hears a leader refuses it (4.2.3). So a request for
// a vote does not say who asks, which raft lets pass, and one for a pre-vote names a
// server that has a vote here. raft remembers by address for whom it voted.
//
// raft also refuses every candidate until its own random timer has found the leader silent, so
// an election would wait for the slowest timer of a majority. Raft asks only for the shortest
// timeout (4.2.3). After so much silence a request is marked as one that the leader agrees to.
// No promise rests on the refusal: a confirm round learns of every vote.
func (r *Replica) ballot(command any, silence time.Duration) any {
	leader, _ := r.raft.LeaderWithID()
	gone := leader != "" && r.raft.State() == raft.Follower && silence >= r.heartbeatTimeout()
	switch q := command.(type) {
	case *raft.RequestVoteRequest:
		vote := *q
		vote.ID = nil
		vote.LeadershipTransfer = vote.LeadershipTransfer || gone
		return &vote
	case *raft.RequestPreVoteRequest:
		vote := *q
		if voters := r.Members().VoterIDs(); len(voters) > 0 {
			vote.ID = []byte(voters[0])
		}
		if gone {
			vote.Addr = []byte(leader)
		}
		return &vote
	}
	return command
}
