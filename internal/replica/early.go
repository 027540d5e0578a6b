package replica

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
	l.t.sendEarly(entries)
	return l.LogStore.StoreLogs(entries)
}

// earlyAppend is one that was sent before raft did.
type earlyAppend struct {
	req  raft.AppendEntriesRequest
	over chan struct{} // closed when res and err are set
	res  raft.AppendEntriesResponse
	err  error
}

// accepted notes that the log of a server ends with req, so that the next entry can follow early.
func (t *raftTransport) accepted(id raft.ServerID, req *raft.AppendEntriesRequest) {
	next := *req
	if n := len(req.Entries); n > 0 {
		next.PrevLogEntry, next.PrevLogTerm, next.Entries = req.Entries[n-1].Index, req.Entries[n-1].Term, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.next[id] = next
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
	if len(t.next) == 0 || !t.r.leadsIn(entries[0].Term) { // the first holds while raft starts
		return
	}
	members := t.r.Members()
	for id, req := range t.next {
		delete(t.next, id)
		if _, voter := members.Has(string(id)); !voter || req.Term != entries[0].Term || req.PrevLogEntry+1 != entries[0].Index {
			continue
		}
		req.Entries, req.LeaderCommitIndex = entries, t.r.raft.CommitIndex()
		e := &earlyAppend{req: req, over: make(chan struct{})}
		t.early[id] = e
		t.work.Go(func() {
			defer close(e.over)
			e.err = t.sendEntries(id, raft.ServerAddress(id), &e.req, &e.res)
		})
	}
}

// sendOnce sends entries, unless just these have gone early. Others wait for those: one append is under
// way for each follower.
func (t *raftTransport) sendOnce(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	t.mu.Lock()
	e := t.early[id]
	delete(t.early, id)
	t.mu.Unlock()
	if e != nil {
		<-e.over
		// A term and an index stand for one entry and all before it.
		if e.req.Term == req.Term && e.req.PrevLogEntry == req.PrevLogEntry && len(e.req.Entries) == len(req.Entries) {
			*res = e.res
			return e.err
		}
	}
	return t.sendEntries(id, at, req, res)
}

// sendEntries is send that notes how long the server takes to store them.
func (t *raftTransport) sendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	began := time.Now()
	err := t.send(id, at, req, res)
	t.r.appends.Store(string(id), time.Since(began))
	return err
}
