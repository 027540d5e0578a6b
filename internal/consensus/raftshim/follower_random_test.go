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

	"github.com/raftlease/raftlease/internal/disk/raftstore"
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
		if committed, _ := h.stateAt(h.commitIndex); !bytes.HasPrefix(committed, f.fsm.read()) {
			return fmt.Errorf("step %d: the follower has applied\n%s\nbut the committed entries are\n%s", step, f.fsm.read(), committed)
		}
	}
	f.disk.cancelCrash()
	h.addEntry(raft.LogCommand)
	h.commitIndex = h.lastIndex()
	if err := f.catchUp(h); err != nil {
		return err
	}
	if err := f.checkMatchesLeader(h); err != nil {
		return err
	}
	if err := f.restart(); err != nil {
		return err
	}
	return f.checkMatchesLeader(h)
}

// randomFollower is the follower "a", which receives random messages. It never starts an election.
type randomFollower struct {
	rng       *rand.Rand
	disk      *memoryDisk
	transport *raftTransport // nil while the follower is stopped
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
	if f.disk.contentsAtCrash != nil {
		f.disk = f.disk.contentsAtCrash
	}
	store, err := raftstore.Open(f.disk, raftstore.Options{Node: "a"})
	if err != nil {
		return err
	}
	f.leader, f.fsm = &scriptedLeader{incoming: make(chan raft.RPC)}, &concatFSM{persistDuration: time.Duration(f.rng.IntN(20)) * time.Millisecond}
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

// step applies one random event to the simulated leaders or to the follower.
func (f *randomFollower) step(h *leaderHistory) error {
	rng, node := f.rng, f.transport.raft
	send := func(m leaderMessage) {
		h.sentMessages = append(h.sentMessages, m)
		if rng.IntN(4) > 0 { // otherwise the message is delayed or lost
			f.deliver(m)
		}
	}
	switch n := rng.IntN(100); {
	case n < 7:
		h.electLeader()
	case n < 27:
		for range 1 + rng.IntN(4) {
			h.addEntry(raft.LogCommand)
		}
	case n < 32:
		if _, members := h.stateAt(h.lastIndex()); members.Index <= h.commitIndex && h.log()[h.commitIndex].Term == h.term {
			h.addEntry(raft.LogConfiguration)
		}
	case n < 42:
		if to := h.commitIndex + rng.Uint64N(h.lastIndex()-h.commitIndex+1); h.log()[to].Term == h.term {
			h.commitIndex = to
		}
	case n < 70:
		end := min(h.lastIndex(), node.LastIndex())
		send(h.appendEntries(end-min(rng.Uint64N(6), end), rng.Uint64N(maxAppendEntries+1)))
	case n < 80:
		send(h.installSnapshot(h.commitIndex - rng.Uint64N(min(4, h.commitIndex))))
	case n < 90 && len(h.sentMessages) > 0:
		f.deliver(h.sentMessages[len(h.sentMessages)-1-rng.IntN(min(12, len(h.sentMessages)))])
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

// catchUp brings the follower up to date as raft's leader would. The leader's log is compacted up to a random index.
func (f *randomFollower) catchUp(h *leaderHistory) error {
	compacted := f.rng.Uint64N(h.commitIndex)
	for next, tries := h.commitIndex, 0; next <= h.commitIndex; tries++ {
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

// checkMatchesLeader sends the commit index, and compares the follower's state and members with the leader's.
func (f *randomFollower) checkMatchesLeader(h *leaderHistory) error {
	f.deliver(h.appendEntries(h.commitIndex, 0))
	synctest.Wait()
	state, members := h.stateAt(h.commitIndex)
	got, want := f.transport.servers(), raft.DecodeConfiguration(members.Data).Servers
	if !bytes.Equal(f.fsm.read(), state) || !slices.Equal(got, want) {
		return fmt.Errorf("the follower ends with %v and\n%s\nwant %v and\n%s", got, f.fsm.read(), want, state)
	}
	return nil
}

// leaderHistory models the logs and messages of successive leaders. The servers other than the follower form a
// majority, so a new leader may have any log that contains all committed entries.
type leaderHistory struct {
	rng               *rand.Rand
	term, commitIndex uint64
	logs              [][]*raft.Log // the logs of all leaders, the current one last; entry i is at position i
	sentMessages      []leaderMessage
}

// leaderMessage returns a fresh copy of a message, so that it can be delivered several times.
type leaderMessage func() raft.RPC

func newLeaderHistory(rng *rand.Rand) *leaderHistory {
	first := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(voters("a", "b", "c"))}
	h := &leaderHistory{rng: rng, term: 1, commitIndex: 1, logs: [][]*raft.Log{{{}, first}}}
	h.electLeader()
	return h
}

func (h *leaderHistory) log() []*raft.Log  { return h.logs[len(h.logs)-1] }
func (h *leaderHistory) lastIndex() uint64 { return uint64(len(h.log()) - 1) }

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

// addEntry appends an entry whose data is unique to its index and term.
func (h *leaderHistory) addEntry(kind raft.LogType) {
	e := &raft.Log{Index: h.lastIndex() + 1, Term: h.term, Type: kind}
	switch kind {
	case raft.LogCommand:
		e.Data = fmt.Appendf(nil, "%d/%d ", e.Index, e.Term)
	case raft.LogConfiguration:
		e.Data = raft.EncodeConfiguration(voters("a", "b", fmt.Sprint(e.Index, "/", e.Term)))
	}
	h.logs[len(h.logs)-1] = append(h.log(), e)
}

// electLeader starts a term whose leader has a prefix of an earlier leader's log.
func (h *leaderHistory) electLeader() {
	from := h.logs[h.rng.IntN(len(h.logs))]
	if uint64(len(from)) <= h.commitIndex || from[h.commitIndex] != h.log()[h.commitIndex] {
		from = h.log()
	}
	h.logs = append(h.logs, slices.Clone(from[:h.commitIndex+1+h.rng.Uint64N(uint64(len(from))-h.commitIndex)]))
	h.term++
	h.addEntry(raft.LogNoop)
}

func (h *leaderHistory) appendEntries(prev, count uint64) leaderMessage {
	q := raft.AppendEntriesRequest{
		RPCHeader: leaderHeader, Term: h.term, PrevLogEntry: prev, PrevLogTerm: h.log()[prev].Term, LeaderCommitIndex: h.commitIndex,
		Entries: h.log()[prev+1 : min(prev+count, h.lastIndex())+1],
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
	persistDuration time.Duration // how long it takes to persist a snapshot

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
	return &concatFSM{state: f.read(), persistDuration: f.persistDuration}, nil
}

func (f *concatFSM) Persist(sink raft.SnapshotSink) error {
	time.Sleep(f.persistDuration)
	if _, err := sink.Write(f.state); err != nil {
		return err
	}
	return sink.Close()
}

func (*concatFSM) StoreConfiguration(uint64, raft.Configuration) {}
func (*concatFSM) Release()                                      {}
