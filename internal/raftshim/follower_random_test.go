package raftshim

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/raftstore"
)

var followerRuns = flag.Uint64("follower.runs", 300, "number of random histories that a follower receives")

// A follower receives anything that leaders can send, including late and duplicate messages, while it takes snapshots
// and crashes. It applies only committed entries, and ends with the last leader's state and members.
func TestFollower_RandomHistories(t *testing.T) {
	runs := *followerRuns
	if testing.Short() {
		runs = min(runs, 20)
	}
	for seed := uint64(0); seed < runs && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			if err := runHistory(seed); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
	}
}

func runHistory(seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 0))
	h, f := newLeaderHistory(rng), &randomFollower{rng: rng, disk: &memoryDisk{}}
	defer f.stop()
	if err := f.restart(); err != nil {
		return err
	}
	for step := range 200 {
		if err := f.step(h); err != nil {
			return fmt.Errorf("step %d: %w", step, err)
		}
		synctest.Wait()
		if committed, _ := h.stateAt(h.commit); !bytes.HasPrefix(committed, f.fsm.read()) {
			return fmt.Errorf("step %d: the follower has applied\n%s\nbut the committed entries are\n%s", step, f.fsm.read(), committed)
		}
	}
	f.disk.cancelCrash()
	h.add(raft.LogCommand)
	h.commit = h.last()
	if err := f.catchUp(h); err != nil {
		return err
	}
	if err := f.checkMatches(h); err != nil {
		return err
	}
	if err := f.restart(); err != nil {
		return err
	}
	return f.checkMatches(h)
}

// randomFollower is the server "a". It never starts an election.
type randomFollower struct {
	rng       *rand.Rand
	disk      *memoryDisk
	transport *raftTransport // nil while it is stopped
	leader    *scriptedLeader
	fsm       *concatFSM
	snapshots sync.WaitGroup
}

func (f *randomFollower) stop() {
	if r := f.transport; r != nil {
		f.transport = nil
		f.snapshots.Wait()
		_ = r.raft.Shutdown().Error()
		r.stopAndWait()
		_ = r.cfg.Store.Close()
	}
}

// restart starts the follower from its disk, or from the disk's contents at the time of a crash.
func (f *randomFollower) restart() error {
	f.stop()
	if f.disk.crashed != nil {
		f.disk = f.disk.crashed
	}
	store, err := raftstore.Open(f.disk, raftstore.Options{Node: "a"})
	if err != nil {
		return err
	}
	f.leader, f.fsm = &scriptedLeader{incoming: make(chan raft.RPC)}, &concatFSM{pause: time.Duration(f.rng.IntN(20)) * time.Millisecond}
	_, f.leader.InmemTransport = raft.NewInmemTransport("a")
	r := newRaftTransport(Config{
		Self: "a", Store: store, Transport: f.leader, Logger: hclog.NewNullLogger(), SilenceTimeout: time.Hour,
		Failed: func(err error) { panic(err) }, Running: context.Background(),
	})
	c := raftConfig()
	c.TrailingLogs = f.rng.Uint64N(6)
	if err = Bootstrap(c, store, f.leader, voters("a", "b", "c")); err == nil {
		err = r.startRaft(*c, f.fsm, store.Logs)
	}
	if err != nil {
		return errors.Join(err, store.Close())
	}
	f.transport = r
	return nil
}

// deliver sends a message and reports whether the follower accepted it.
func (f *randomFollower) deliver(m leaderMessage) bool { return f.leader.send(m())() }

// step lets one random event happen to the leaders or to the follower.
func (f *randomFollower) step(h *leaderHistory) error {
	rng, node := f.rng, f.transport.raft
	send := func(m leaderMessage) {
		h.sent = append(h.sent, m)
		if rng.IntN(4) > 0 { // otherwise the message is delayed or lost
			f.deliver(m)
		}
	}
	switch n := rng.IntN(100); {
	case n < 7:
		h.elect()
	case n < 27:
		for range 1 + rng.IntN(4) {
			h.add(raft.LogCommand)
		}
	case n < 32:
		if _, members := h.stateAt(h.last()); members.Index <= h.commit && h.log()[h.commit].Term == h.term {
			h.add(raft.LogConfiguration)
		}
	case n < 42:
		if to := h.commit + rng.Uint64N(h.last()-h.commit+1); h.log()[to].Term == h.term {
			h.commit = to
		}
	case n < 70:
		end := min(h.last(), node.LastIndex())
		send(h.appendEntries(end-min(rng.Uint64N(6), end), rng.Uint64N(maxAppendEntries+1)))
	case n < 80:
		send(h.installSnapshot(h.commit - rng.Uint64N(min(4, h.commit))))
	case n < 90 && len(h.sent) > 0:
		f.deliver(h.sent[len(h.sent)-1-rng.IntN(min(12, len(h.sent)))])
	case n < 97:
		f.snapshots.Go(func() { _ = node.Snapshot().Error() })
	default:
		if err := f.restart(); err != nil {
			return err
		}
		f.disk.crashAfter(rng.IntN(60))
	}
	return nil
}

// catchUp replicates as raft's leader does, from a log that is compacted up to a random index.
func (f *randomFollower) catchUp(h *leaderHistory) error {
	compacted := f.rng.Uint64N(h.commit)
	for next, tries := h.commit, 0; next <= h.commit; tries++ {
		switch {
		case tries > 1000:
			return fmt.Errorf("the follower does not catch up: the next entry is %d, and the leader's snapshot is at %d", next, compacted)
		case next <= compacted:
			if f.deliver(h.installSnapshot(compacted)) {
				next = compacted + 1
			}
		case f.deliver(h.appendEntries(next-1, maxAppendEntries)):
			next += maxAppendEntries
		default:
			next = max(next-1, 1)
		}
	}
	return nil
}

// checkMatches sends the commit index, and compares the follower's state and members with the leader's.
func (f *randomFollower) checkMatches(h *leaderHistory) error {
	f.deliver(h.appendEntries(h.commit, 0))
	synctest.Wait()
	state, members := h.stateAt(h.commit)
	got, want := f.transport.servers(), raft.DecodeConfiguration(members.Data).Servers
	if !bytes.Equal(f.fsm.read(), state) || !slices.Equal(got, want) {
		return fmt.Errorf("the follower ends with %v and\n%s\nwant %v and\n%s", got, f.fsm.read(), want, state)
	}
	return nil
}

// leaderHistory models the other servers. They are a majority, so a new leader may have any log
// that contains all committed entries.
type leaderHistory struct {
	rng          *rand.Rand
	term, commit uint64
	logs         [][]*raft.Log // the logs of all leaders, the current one last; entry i is at position i
	sent         []leaderMessage
}

// leaderMessage returns a fresh copy of a message, so that it can be delivered several times.
type leaderMessage func() raft.RPC

func newLeaderHistory(rng *rand.Rand) *leaderHistory {
	first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(voters("a", "b", "c"))}
	h := &leaderHistory{rng: rng, term: 1, commit: 1, logs: [][]*raft.Log{{{}, first}}}
	h.elect()
	return h
}

func (h *leaderHistory) log() []*raft.Log { return h.logs[len(h.logs)-1] }
func (h *leaderHistory) last() uint64     { return uint64(len(h.log()) - 1) }

// stateAt returns the state and the latest configuration entry at an index of the current leader's log.
func (h *leaderHistory) stateAt(index uint64) (state []byte, members *raft.Log) {
	for _, e := range h.log()[1 : index+1] {
		if e.Type == raft.LogConfiguration {
			members = e
		} else {
			state = append(state, e.Data...)
		}
	}
	return state, members
}

// add appends an entry whose data is unique to its index and term.
func (h *leaderHistory) add(kind raft.LogType) {
	e := &raft.Log{Index: h.last() + 1, Term: h.term, Type: kind}
	switch kind {
	case raft.LogCommand:
		e.Data = fmt.Appendf(nil, "%d/%d ", e.Index, e.Term)
	case raft.LogConfiguration:
		e.Data = raft.EncodeConfiguration(voters("a", "b", fmt.Sprint(e.Index, "/", e.Term)))
	}
	h.logs[len(h.logs)-1] = append(h.log(), e)
}

// elect starts a term whose leader has a prefix of an earlier leader's log.
func (h *leaderHistory) elect() {
	from := h.logs[h.rng.IntN(len(h.logs))]
	if uint64(len(from)) <= h.commit || from[h.commit] != h.log()[h.commit] {
		from = h.log()
	}
	h.logs = append(h.logs, slices.Clone(from[:h.commit+1+h.rng.Uint64N(uint64(len(from))-h.commit)]))
	h.term++
	h.add(raft.LogNoop)
}

func (h *leaderHistory) appendEntries(prev, count uint64) leaderMessage {
	q := raft.AppendEntriesRequest{
		RPCHeader: leaderHeader, Term: h.term, PrevLogEntry: prev, PrevLogTerm: h.log()[prev].Term, LeaderCommitIndex: h.commit,
		Entries: h.log()[prev+1 : min(prev+count, h.last())+1],
	}
	return func() raft.RPC { return raft.RPC{Command: new(q)} }
}

func (h *leaderHistory) installSnapshot(index uint64) leaderMessage {
	state, members := h.stateAt(index)
	q := raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: 1, Term: h.term, LastLogIndex: index, LastLogTerm: h.log()[index].Term,
		Configuration: members.Data, ConfigurationIndex: members.Index, Size: int64(len(state)),
	}
	return func() raft.RPC { return raft.RPC{Command: new(q), Reader: bytes.NewReader(state)} }
}

// concatFSM is a state machine whose state is the concatenation of all applied entries.
type concatFSM struct {
	pause time.Duration // how long it takes to persist a snapshot

	mu    sync.Mutex
	state []byte
}

func (f *concatFSM) read() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.state)
}

func (f *concatFSM) Apply(e *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = append(f.state, e.Data...)
	return nil
}

func (f *concatFSM) Restore(r io.ReadCloser) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state, err = io.ReadAll(r)
	return err
}

func (f *concatFSM) Snapshot() (raft.FSMSnapshot, error) {
	return &concatFSM{state: f.read(), pause: f.pause}, nil
}

func (f *concatFSM) Persist(sink raft.SnapshotSink) error {
	time.Sleep(f.pause)
	if _, err := sink.Write(f.state); err != nil {
		return err
	}
	return sink.Close()
}

func (*concatFSM) StoreConfiguration(uint64, raft.Configuration) {}
func (*concatFSM) Release()                                      {}
