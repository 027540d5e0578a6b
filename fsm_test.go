package raftlease

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/leases/history"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

const ttl = 10 * time.Second

func newLogEntry(index, term uint64, cmds ...state.Command) *raft.Log {
	return &raft.Log{Index: index, Term: term, Data: state.EncodeEntry(state.Entry{Term: term, Commands: cmds})}
}

func acquireCmd(name, owner string) state.Command {
	return state.Command{Kind: state.KindAcquire, Name: name, Owner: owner, TTL: ttl}
}

// newTestFSM returns an fsm that calls fail to stop its node. If fail is nil, stopping the node fails the test.
func newTestFSM(t *testing.T, fail func(error)) *fsm {
	if fail == nil {
		fail = func(err error) { t.Errorf("the state machine stopped: %v", err) }
	}
	return newFSM("x", history.New(), func(context.Context, raftstore.FormatLevel) error { return nil }, fail)
}

// G8: an entry that this build cannot read stops the node. No part of that entry, and no later entry, is applied.
func TestFSM_StopsAtAnUnreadableEntry(t *testing.T) {
	stopped := make(chan error, 2)
	f := newTestFSM(t, func(err error) { stopped <- err })
	f.Apply(newLogEntry(1, 1, acquireCmd("a", "x")))
	before := f.state.Snapshot().Hash()
	for index, data := range [][]byte{{99, 1, 1}, state.EncodeEntry(state.Entry{Term: 1, Commands: []state.Command{acquireCmd("b", "x")}})} {
		r := f.Apply(&raft.Log{Index: uint64(index + 2), Term: 1, Data: data})
		err, ok := r.(error)
		if !ok || !strings.Contains(err.Error(), "log entry 2 of term 1") || !strings.Contains(err.Error(), "newer") || !errors.Is(err, ErrVersion) {
			t.Errorf("apply entry %d: %v, want an error that names entry 2 and says what to do", index+2, r)
		}
	}
	if f.state.Snapshot().Hash() != before {
		t.Error("the state changed")
	}
	<-stopped
	if len(stopped) != 0 {
		t.Error("the node was asked to stop twice")
	}
	if _, err := f.Snapshot(); err == nil {
		t.Error("a snapshot was taken after an entry that was not applied")
	}
}

// A granter holds memory for every lease, so a former leader must not keep it.
func TestFSM_DropsAnEndedGranter(t *testing.T) {
	for name, end := range map[string]func(*fsm) error{
		"later term": func(f *fsm) error {
			err, _ := f.Apply(newLogEntry(2, 2, state.NewEpoch(0))).(error)
			return err
		},
		"snapshot": func(f *fsm) error {
			var sink memorySink
			s, err := f.Snapshot()
			if err != nil {
				return err
			}
			return errors.Join(s.Persist(&sink), f.restore(&sink))
		},
	} {
		f, g := newTestFSM(t, nil), granter.New(granter.Config{Term: 1, Clock: func() time.Duration { return 0 }})
		t.Cleanup(g.Close)
		f.AttachGranter(g)
		f.Apply(newLogEntry(1, 1, acquireCmd("a", "x")))
		if f.granter != g {
			t.Fatal("the granter was dropped during its term")
		}
		if err := end(f); err != nil || !g.TermOver() || f.granter != nil {
			t.Errorf("%s: %v; the granter has ended: %t, is kept: %t", name, err, g.TermOver(), f.granter != nil)
		}
	}
}

// memorySink is a raft.SnapshotSink in memory.
type memorySink struct {
	bytes.Buffer
	cancelled bool
	writeErr  error
}

func (s *memorySink) ID() string { return "x" }
func (s *memorySink) Cancel() error {
	s.cancelled = true
	return nil
}
func (s *memorySink) Close() error { return nil }
func (s *memorySink) Write(b []byte) (int, error) {
	if s.writeErr != nil {
		return 0, s.writeErr
	}
	return s.Buffer.Write(b)
}

// G5: a snapshot and the entries after it produce the same state as the whole log.
func TestFSM_SnapshotAndRestore(t *testing.T) {
	a, b := newTestFSM(t, nil), newTestFSM(t, nil)
	a.Apply(newLogEntry(1, 1, acquireCmd("a", "x"), acquireCmd("b", "y")))
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	a.Apply(newLogEntry(2, 1, acquireCmd("c", "z"))) // must not get into the snapshot
	var s memorySink
	if err := snap.Persist(&s); err != nil {
		t.Fatal(err)
	}
	snap.Release()
	if err := b.Restore(io.NopCloser(bytes.NewReader(s.Bytes()))); err != nil {
		t.Fatal(err)
	}
	if got := b.state.Index(); got != 1 {
		t.Errorf("restored at index %d, want 1", got)
	}
	b.Apply(newLogEntry(2, 1, acquireCmd("c", "z")))
	if a.state.Snapshot().Hash() != b.state.Snapshot().Hash() {
		t.Error("the states differ")
	}
}

// Case 25: a truncated snapshot leaves the state unchanged.
func TestFSM_RejectsADamagedSnapshot(t *testing.T) {
	a, b := newTestFSM(t, nil), newTestFSM(t, nil)
	a.Apply(newLogEntry(1, 1, acquireCmd("a", "x")))
	b.Apply(newLogEntry(1, 1, acquireCmd("b", "y")))
	snap, _ := a.Snapshot()
	var s memorySink
	if err := snap.Persist(&s); err != nil {
		t.Fatal(err)
	}
	before := b.state.Snapshot().Hash()
	for _, cut := range []int{0, 1, s.Len() / 2, s.Len() - 1} {
		if err := b.Restore(io.NopCloser(bytes.NewReader(s.Bytes()[:cut]))); err == nil {
			t.Errorf("the first %d of %d bytes were accepted as a snapshot", cut, s.Len())
		}
	}
	if b.state.Snapshot().Hash() != before {
		t.Error("the state changed")
	}
}

func TestFSM_SnapshotThatCannotBeWrittenIsCancelled(t *testing.T) {
	f := newTestFSM(t, nil)
	f.Apply(newLogEntry(1, 1, acquireCmd("a", "x")))
	snap, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	full := errors.New("no space left")
	s := &memorySink{writeErr: full}
	if err := snap.Persist(s); !errors.Is(err, full) || !s.cancelled {
		t.Errorf("persist: %v, cancelled %v", err, s.cancelled)
	}
}

func TestFSM_WaitForIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestFSM(t, nil)
		reached := make(chan struct{})
		go func() {
			f.waitForIndex(t.Context(), 7)
			close(reached)
		}()
		synctest.Wait()
		f.Apply(newLogEntry(6, 1, state.Command{Kind: state.KindEpoch}))
		synctest.Wait()
		select {
		case <-reached:
			t.Fatal("reached index 7 at 6")
		default:
		}
		f.Apply(newLogEntry(7, 1, state.Command{Kind: state.KindEpoch}))
		<-reached
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		f.waitForIndex(ctx, 8) // returns although the index is never reached
	})
}

func TestFSM_RecordsEventsOfAppliedEntries(t *testing.T) {
	f := newTestFSM(t, nil)
	f.Apply(newLogEntry(1, 1, acquireCmd("a", "x"), acquireCmd("a", "x"), acquireCmd("a", "y")))
	f.Apply(newLogEntry(2, 1, state.Command{Kind: state.KindPut, Name: "a", Token: 1, Data: []byte("d")}))
	f.Apply(newLogEntry(3, 1, state.Command{Kind: state.KindRelease, Name: "a", Owner: "x", Token: 1}))
	f.Apply(newLogEntry(4, 1, acquireCmd("a", "y"), state.Command{Kind: state.KindBreak, Name: "a"}))
	f.Apply(newLogEntry(5, 1, acquireCmd("a", "z")))
	l, _ := f.state.Get("a")
	f.Apply(newLogEntry(6, 1, state.Command{Kind: state.KindExpire, ExpireTargets: []state.ExpireTarget{{Name: "a", Token: l.Token, Revision: l.Revision}}}))
	f.Apply(newLogEntry(7, 1, state.Command{Kind: state.KindExpire, ExpireTargets: []state.ExpireTarget{{Name: "a", Token: l.Token, Revision: l.Revision}}}))
	changes, index, _ := f.eventsAfter("", 0, true)
	events := slices.Collect(changes)
	want := []struct {
		index uint64
		kind  lease.EventKind
		owner string
	}{
		{1, lease.EventGranted, "x"}, {1, lease.EventExtended, "x"}, {2, lease.EventData, "x"}, {3, lease.EventReleased, "x"},
		{4, lease.EventGranted, "y"}, {4, lease.EventBroken, "y"}, {5, lease.EventGranted, "z"}, {6, lease.EventExpired, "z"},
	}
	if len(events) != len(want) || index != 7 {
		t.Fatalf("%d events up to %d, want %d up to 7: %+v", len(events), index, len(want), events)
	}
	for i, e := range events {
		if e.Index != want[i].index || e.Kind != want[i].kind || e.Record.Owner != want[i].owner {
			t.Errorf("event %d is %d %s of %q, want %+v", i, e.Index, e.Kind, e.Record.Owner, want[i])
		}
	}
	for token, reason := range map[uint64]lease.Reason{1: lease.ReasonReleased, 2: lease.ReasonBroken, 3: lease.ReasonExpired} {
		if got, ok := f.events.Ended(token); !ok || got != reason {
			t.Errorf("token %d ended as %q, want %q", token, got, reason)
		}
	}
}

// Writing a snapshot leaves the processor free for most of the time.
func TestThrottledWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writes, work = 100, snapshotWorkInterval * 6 / 10
		began := time.Now()
		w := &throttledWriter{Writer: io.Discard, lastSleepEnd: began}
		for range writes {
			time.Sleep(work)
			_, _ = w.Write(nil)
		}
		if slept := time.Since(began) - writes*work; slept != writes*snapshotWorkInterval {
			t.Errorf("slept for %v during %v of work", slept, writes*work)
		}

		snap, err := newTestFSM(t, nil).Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		s, began := &slowSink{}, time.Now()
		if err := snap.Persist(s); err != nil || time.Since(began) <= s.writeTime {
			t.Errorf("got %v after %v, of which %v were work", err, time.Since(began), s.writeTime)
		}
	})
}

type slowSink struct {
	memorySink
	writeTime time.Duration
}

func (s *slowSink) Write(b []byte) (int, error) {
	time.Sleep(2 * snapshotWorkInterval)
	s.writeTime += 2 * snapshotWorkInterval
	return len(b), nil
}
