package raftshim

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// commitLook is the time between two looks whether an entry is committed that a server
// without a vote waits for.
const commitLook = 2 * time.Millisecond

// While a member is down, the leader pings it with this timeout and this pause between two pings.
const (
	pingTimeout    = time.Second
	pingRetryPause = 50 * time.Millisecond
)

// AppendEntries implements raft.Transport.
//
// After each failure in a row raft pauses for longer before it sends entries again, up to
// 10 s, also when the server has long been back: it would have its vote, and none of the
// entries that need it. So an append that fails returns when the server answers again, and
// an outage is one failure.
func (t *raftTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	<-t.started
	if len(req.Entries) > 0 {
		if err := t.untilDue(string(id), req); err != nil {
			return err
		}
	}
	f := t.peer(id, req.Term)
	if skip, err := t.holdIdleAppend(f, req); skip || err != nil {
		*res = raft.AppendEntriesResponse{RPCHeader: req.RPCHeader, Term: req.Term, LastLog: req.PrevLogEntry, Success: skip}
		return err
	}
	err := t.sendOnce(f, req, res)
	last := req.PrevLogEntry + uint64(len(req.Entries))
	switch {
	case err != nil:
		t.untilAnswers(string(id))
	case res.Success && last+maxAppendEntries >= t.raft.CommitIndex():
		t.accepted(f, req)
	}
	return err
}

func (t *raftTransport) send(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	began := time.Now()
	err := t.Transport.AppendEntries(id, at, req, res)
	if err == nil {
		t.detector.Responded(string(id))
		if len(req.Entries) == 0 { // entries take the time of a disk and of the bandwidth
			t.cfg.Lag.Observe(string(id), time.Since(began))
		}
	}
	return err
}

// untilDue waits until a server may have the entries of req: one without a vote when they
// are committed, or when it gets its vote. Else the one that is about to lose its vote
// could have the change before a majority has: it would never stand again, and refuse all
// who lack the change. They cannot be sent in part, because raft takes an answer for all.
func (t *raftTransport) untilDue(id string, req *raft.AppendEntriesRequest) error {
	last := req.Entries[len(req.Entries)-1].Index
	for {
		due := t.votes(id, req) || last <= t.raft.CommitIndex() && !t.isAdding(id)
		// Only now: a later leader may have changed the members, or committed another entry there.
		if !t.leadsIn(req.Term) {
			return raft.ErrLeadershipLost
		}
		if due {
			return nil
		}
		time.Sleep(commitLook)
	}
}

// isAdding reports whether the addition of a server has yet to commit. Until then the server gets neither
// entries nor a snapshot. If the leader has just lost its majority for good, the server would be left with
// an old configuration, and would wait for those voters instead of letting a new cluster form.
func (t *raftTransport) isAdding(id string) bool {
	adding := t.adding.Load()
	return adding != nil && *adding == id
}

// InstallSnapshot implements raft.Transport.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	<-t.started
	for t.isAdding(string(id)) && t.leadsIn(q.Term) {
		time.Sleep(commitLook)
	}
	if !t.leadsIn(q.Term) {
		return raft.ErrLeadershipLost
	}
	err := t.Transport.InstallSnapshot(id, at, q, a, data)
	if err != nil { // as in AppendEntries, an outage must count as one failure
		t.untilAnswers(string(id))
	}
	return err
}

// votes reports whether a server has a vote in the latest configuration. raft sends a
// change before it uses it itself, so that may be one in req: a change of this term that is
// not committed has none behind it.
func (t *raftTransport) votes(id string, req *raft.AppendEntriesRequest) bool {
	latest := t.servers()
	for _, e := range req.Entries {
		if e.Type == raft.LogConfiguration && e.Term == req.Term && e.Index > t.raft.CommitIndex() {
			latest = raft.DecodeConfiguration(e.Data).Servers
		}
	}
	_, voter := findServer(latest, id)
	return voter
}

// untilAnswers waits until a member answers, or this server leads no more.
func (t *raftTransport) untilAnswers(id string) {
	for {
		leader, leadership := t.cfg.Host.Leadership()
		if leader != t.cfg.Self || leadership.Err() != nil {
			return
		}
		if member, _ := findServer(t.servers(), id); !member {
			return
		}
		ctx, cancel := context.WithTimeout(leadership, pingTimeout+t.cfg.Lag.Extra())
		err := t.cfg.Host.Ping(ctx, id)
		cancel()
		if err == nil {
			return
		}
		pause := time.NewTimer(pingRetryPause)
		select {
		case <-pause.C:
		case <-leadership.Done():
		}
		pause.Stop()
	}
}
