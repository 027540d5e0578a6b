package raftshim

import (
	"cmp"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// raft does nothing while it waits for a write, and cannot even step down. A server whose disk is stalled therefore
// withdraws without raft's help: it rejects all messages, starts no election, and sends nothing more as a leader. Its
// peers see lost messages and at most a leadership transfer, and Raft is safe under both. The server remains a member, and
// resumes when its disk works again.

var errDiskStalled = errors.New("its disk is stalled")

func (t *raftTransport) diskStalled() bool { return t.cfg.Store.Condition().Stalled }

// rejectWhileStalled responds to rpc with an error. It first discards the body of a snapshot, which the transport would
// otherwise take for the next message.
func (t *raftTransport) rejectWhileStalled(rpc raft.RPC) {
	t.goroutines.Go(func() {
		if rpc.Reader != nil {
			_, _ = io.Copy(io.Discard, rpc.Reader) // a broken connection has no next message
		}
		rpc.Respond(nil, errDiskStalled)
	})
}

// Abdicate ends this server's leadership without waiting for its disk, and reports whether it was the leader. It asks a
// voter to start an election at once. If that fails, the voters notice the silence. Calls must not overlap.
func (s *Server) Abdicate() bool {
	t := s.t
	term := t.raft.CurrentTerm()
	if !t.leadsIn(term) {
		return false
	}
	t.abdicatedTerm.Store(term)
	if successor := t.chooseSuccessor(term); successor != "" {
		t.sendTimeoutNow(successor)
	}
	t.submitCommand(localCommand{run: func() { t.becomeFollower(term) }})
	return true
}

// hasAbdicated reports whether this server has given up its leadership of term, although raft may not know it yet.
func (t *raftTransport) hasAbdicated(term uint64) bool {
	return term > 0 && term == t.abdicatedTerm.Load()
}

// chooseSuccessor returns the responsive voter with the longest log, because the others may not win an election. It
// returns "" if no voter responds.
func (t *raftTransport) chooseSuccessor(term uint64) (best string) {
	var bestIndex uint64
	var bestResponse time.Time
	for _, s := range t.servers() {
		response := t.detector.LastResponse(string(s.ID))
		if s.Suffrage != raft.Voter || time.Since(response) > t.cfg.SilenceTimeout+t.cfg.Lag.Extra() {
			continue
		}
		index := t.follower(s.ID, term).storedIndex.Load()
		if cmp.Or(cmp.Compare(index, bestIndex), response.Compare(bestResponse)) > 0 {
			best, bestIndex, bestResponse = string(s.ID), index, response
		}
	}
	return best
}
