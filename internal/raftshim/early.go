package raftshim

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// raft writes an entry to the leader's disk and only then sends it, so a commit waits for two flushes in a
// row. Here a voter gets the entry while the leader still writes (Ongaro's dissertation, 10.2.1). When raft
// sends the same append after its write, it gets the answer to the early one.
//
// raft is told nothing that is not so, and nothing sooner than its own write has ended: an entry still
// counts only when it is on the leader's disk and on enough others (G5). New is that a follower may have an
// entry that its leader has lost. Nobody can put another one in its place in that term, because a leader
// whose write fails steps down and one that crashes starts as a follower. So it is an entry like any that
// was not committed, and its callers are told that the outcome is unknown (G6).

// sendingLog is raft's log. It sends the entries of a leader before it stores them.
type sendingLog struct {
	raft.LogStore
	t *raftTransport
}

// StoreLogs implements raft.LogStore.
func (l sendingLog) StoreLogs(entries []*raft.Log) error {
	if n := len(entries); n > 0 {
		l.t.wakeAll(entries[n-1].Index)
	}
	l.t.sendEarly(entries)
	return l.LogStore.StoreLogs(entries)
}

// peer is what the leader of one term has sent to a server. raftTransport.mu guards the fields after turn.
type peer struct {
	id   raft.ServerID
	term uint64
	// turn is held by the append under way. A second one would take the connection that is kept open for
	// heartbeats: when the follower's disk stalls, there may be no time for a dial.
	turn  chan struct{}
	next  *raft.AppendEntriesRequest // without entries, to follow all that it has accepted; nil when more is under way
	early *earlyAppend               // that raft has not sent yet, or nil

	matched    uint64    // the last index that it has accepted near the end of the log
	acceptedAt time.Time // when it did so

	settled uint64    // its last index, if it is known to have committed that; otherwise 0
	held    chan bool // capacity 1: releases the append that holdIdleAppend holds; may be nil
}

// earlyAppend is one that was sent before raft did.
type earlyAppend struct {
	req  *raft.AppendEntriesRequest
	over chan struct{} // closed when res and err are set
	res  raft.AppendEntriesResponse
	err  error
}

// peer returns what was sent to the server id in term. What is under way in an earlier term holds up nothing.
func (t *raftTransport) peer(id raft.ServerID, term uint64) *peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.peers[id]
	if f == nil || f.term != term {
		f = &peer{id: id, term: term, turn: make(chan struct{}, 1)}
		t.peers[id] = f
	}
	return f
}

// accepted notes that the log of f ends with req, so that the next entry can follow early.
func (t *raftTransport) accepted(f *peer, req *raft.AppendEntriesRequest) {
	next := *req
	if n := len(req.Entries); n > 0 {
		next.PrevLogEntry, next.PrevLogTerm, next.Entries = req.Entries[n-1].Index, req.Entries[n-1].Term, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	f.next, f.matched, f.acceptedAt = &next, next.PrevLogEntry, time.Now()
}

// progress returns the last index that a server has accepted near the end of the log in term, and when.
func (t *raftTransport) progress(id string, term uint64) (matched uint64, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.peers[raft.ServerID(id)]; f != nil && f.term == term {
		return f.matched, f.acceptedAt
	}
	return 0, time.Time{}
}

// sendEarly sends a leader's new entries to the voters that have accepted all earlier ones in its term.
// Changes of the members, and servers without a vote, wait for raft: see untilDue.
func (t *raftTransport) sendEarly(entries []*raft.Log) {
	if len(entries) == 0 || len(entries) > maxAppendEntries ||
		slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type != raft.LogCommand }) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.peers) == 0 || !t.leadsIn(entries[0].Term) { // the first holds while raft starts
		return
	}
	for _, s := range t.servers() {
		f := t.peers[s.ID]
		if f == nil || f.next == nil || s.Suffrage != raft.Voter || f.term != entries[0].Term || f.next.PrevLogEntry+1 != entries[0].Index {
			continue
		}
		e := &earlyAppend{req: f.next, over: make(chan struct{})}
		e.req.Entries, e.req.LeaderCommitIndex = entries, t.raft.CommitIndex()
		f.next, f.early = nil, e
		t.work.Go(func() {
			defer close(e.over)
			e.err = t.sendInTurn(f, e.req, &e.res)
		})
	}
}

// sendOnce sends an append of raft's, unless just that one has gone early.
func (t *raftTransport) sendOnce(f *peer, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	var e *earlyAppend
	if len(req.Entries) > 0 {
		t.mu.Lock()
		e, f.early = f.early, nil
		t.mu.Unlock()
	}
	// Within a term an index stands for one entry and all before it.
	if e != nil && e.req.PrevLogEntry == req.PrevLogEntry && len(e.req.Entries) == len(req.Entries) {
		<-e.over
		*res = e.res
		return e.err
	}
	return t.sendInTurn(f, req, res)
}

// sendInTurn sends req when no other append is under way to f, and notes how long entries take there.
func (t *raftTransport) sendInTurn(f *peer, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	began := time.Now()
	err := t.send(f.id, raft.ServerAddress(f.id), req, res)
	t.mu.Lock()
	f.settled = 0
	if err != nil { // an early append would hang in a dial, and raft behind it when the server is back
		f.next = nil
	} else if res.Success && len(req.Entries) == 0 && req.LeaderCommitIndex == req.PrevLogEntry {
		f.settled = req.PrevLogEntry
	}
	t.mu.Unlock()
	if len(req.Entries) > 0 {
		t.appends.Store(string(f.id), time.Since(began))
	}
	return err
}
