package raftshim

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/failover"
)

// raft's timers never fire, and it has no call to start an election or to step down. This file does both
// with messages that it makes up: TimeoutNow, and a heartbeat that names no leader. The heartbeat has no
// entries and no commit index, so it can only raise the term, end a leadership or clear the known leader.
// Raft permits each of these at any time (rule 21).

// voteRetryPause is the time before a vote request that has failed is sent again.
const voteRetryPause = 100 * time.Millisecond

// anonymous is the header of a message that names no sender.
var anonymous = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}

// localCommand runs on deliver's goroutine, in order with the incoming messages.
type localCommand struct {
	run      func()
	election bool // it starts an election
}

// localRaft implements failover.Raft.
type localRaft struct{ t *raftTransport }

func (l localRaft) View() failover.View {
	t := l.t
	servers := t.servers()
	// raft raises its term before it is elected, so a term that is read later is never too old for Leads.
	leads := t.raft.State() == raft.Leader
	v := failover.View{
		Term: t.raft.CurrentTerm(), Stopping: t.cfg.Operating.Err() != nil,
		Members: make([]string, len(servers)), Committed: t.raft.CommitIndex(),
	}
	for i, s := range servers {
		v.Members[i] = string(s.ID)
		if s.Suffrage == raft.Voter {
			v.Voters = append(v.Voters, string(s.ID))
		}
	}
	slices.Sort(v.Voters)
	v.Leads = leads && t.leadsIn(v.Term)
	v.Log.Term, v.Log.Index = t.cfg.Store.Last()
	return v
}

func (l localRaft) Change() <-chan struct{} { return l.t.cfg.Host.Change() }

func (l localRaft) Campaign(term, above uint64) {
	done := make(chan struct{})
	l.t.submit(localCommand{election: true, run: func() {
		defer close(done)
		l.t.campaign(term, above)
	}})
	select {
	case <-done:
	case <-l.t.ctx.Done():
	}
}

func (l localRaft) ForgetLeader(term uint64) {
	t := l.t
	l.t.submit(localCommand{run: func() {
		_, leader := t.raft.LeaderWithID()
		if leader != "" && string(leader) != t.cfg.Self && t.detector.Silent() {
			l.t.becomeFollower(term)
		}
	}})
}

func (l localRaft) StepDown(term uint64) {
	l.t.submit(localCommand{run: func() {
		if l.t.leadsIn(term) {
			l.t.becomeFollower(term)
		}
	}})
}

// submit queues a command behind the messages that have arrived.
func (t *raftTransport) submit(command localCommand) {
	select {
	case t.local <- command:
	case <-t.ctx.Done():
	}
}

// becomeFollower makes raft a follower in term that knows no leader. raft ignores an earlier term.
func (t *raftTransport) becomeFollower(term uint64) {
	t.exchange(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: anonymous, Term: term}})
}

// campaign starts an election in a term above both arguments, and waits until raft has stored its vote.
func (t *raftTransport) campaign(term, above uint64) {
	state := t.raft.State()
	if state == raft.Leader || t.raft.CurrentTerm() != term {
		return
	}
	if state == raft.Candidate { // which ignores TimeoutNow, and leaves that state only for a higher term
		above = max(above, term+1)
	}
	if above > term {
		t.becomeFollower(above)
	}
	t.exchange(raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: anonymous}})
	t.becomeFollower(0) // has no effect, and is answered after the vote is stored
}

// acceptTransfer turns a TimeoutNow into a command that starts the election. The message names no term,
// so one that is late or repeated is recognized by its sender not being the leader.
func (t *raftTransport) acceptTransfer(rpc raft.RPC, q *raft.TimeoutNowRequest) raft.RPC {
	return raft.RPC{Command: localCommand{run: func() {
		rpc.Respond(&raft.TimeoutNowResponse{RPCHeader: anonymous}, nil)
		if _, leader := t.raft.LeaderWithID(); string(leader) != string(q.ID) {
			return
		}
		stored := t.detector.Voting(t.cfg.Self)
		t.campaign(t.raft.CurrentTerm(), 0)
		stored(true)
	}}}
}

// answerPreVote responds with the failure detector's decision, and with this server's own term.
func (t *raftTransport) answerPreVote(rpc raft.RPC, q *raft.RequestPreVoteRequest) {
	granted := t.detector.PreVote(string(q.ID), q.Term, failover.Position{Term: q.LastLogTerm, Index: q.LastLogIndex})
	rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: anonymous, Term: t.raft.CurrentTerm(), Granted: granted}, nil)
}

// deliverVote passes a vote request to raft, and reports whether raft can go on.
//
// raft refuses a candidate that has no vote in its own latest configuration. That configuration may
// never have been committed, and two servers could refuse each other forever. In Raft a vote depends on
// term and log alone (Ongaro's dissertation, 4.2.2), so the request reaches raft without the candidate's
// ID. raft remembers its vote by the address.
func (t *raftTransport) deliverVote(rpc raft.RPC, q raft.RequestVoteRequest) bool {
	stored := t.detector.Voting(string(q.ID))
	q.ID = nil
	a, ok := t.exchange(raft.RPC{Command: &q})
	vote, _ := a.Response.(*raft.RequestVoteResponse)
	stored(vote != nil && vote.Granted)
	if ok {
		rpc.RespChan <- a
	}
	return ok
}

// RequestVote implements raft.Transport. raft asks once, so a request that fails is repeated here until
// the election is decided.
func (t *raftTransport) RequestVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	<-t.started
	for {
		err := t.Transport.RequestVote(id, at, q, a)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(voteRetryPause):
		case <-t.cfg.Running.Done():
			return err
		}
		if _, leader := t.raft.LeaderWithID(); leader != "" || t.raft.CurrentTerm() != q.Term || t.raft.State() != raft.Candidate {
			return err
		}
	}
}
