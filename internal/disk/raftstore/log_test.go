package raftstore

import (
	"bytes"
	"errors"
	"flag"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/testkit/seed"
)

func TestLog_RoundTrip(t *testing.T) {
	dir := Directory(t.TempDir())
	s := mustOpen(t, dir, Options{})
	at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	want := []*raft.Log{
		{Index: 7, Term: 2, Type: raft.LogConfiguration, Data: []byte("data"), Extensions: []byte("more"), AppendedAt: at},
		{Index: 8, Term: 3, Type: raft.LogNoop, AppendedAt: at},
		{Index: 9, Term: 3, Data: bytes.Repeat([]byte("x"), 100_000), AppendedAt: at},
	}
	must(t, s.Logs.StoreLogs(want), s.Logs.StoreLogs(nil))
	mustClose(t, s)
	s = mustOpen(t, dir, Options{})
	checkLogRange(t, s.Logs, 7, 9)
	for _, w := range want {
		var got raft.Log
		if err := s.Logs.GetLog(w.Index, &got); err != nil {
			t.Fatal(err)
		}
		if got.Index != w.Index || got.Term != w.Term || got.Type != w.Type || !bytes.Equal(got.Data, w.Data) ||
			!bytes.Equal(got.Extensions, w.Extensions) || !got.AppendedAt.Equal(at) {
			t.Errorf("entry %d: got %+v, want %+v", w.Index, got, w)
		}
	}
	for _, index := range []uint64{0, 6, 10} {
		if err := s.Logs.GetLog(index, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("entry %d: got %v, want %v", index, err, raft.ErrLogNotFound)
		}
	}
}

// After installing a snapshot, raft appends after it and leaves older entries in place. The first such append deletes
// them, so that the log has no gap.
func TestLog_HasNoGaps(t *testing.T) {
	s := mustOpen(t, &memoryDisk{}, Options{})
	must(t, s.Logs.StoreLogs(entries(1, 5)), s.Logs.StoreLogs(entries(9, 10)))
	checkLogRange(t, s.Logs, 9, 10)
	must(t, s.Logs.StoreLogs(entries(10, 12))) // overwrites, as after a conflict
	checkLogRange(t, s.Logs, 9, 12)
	if err := s.Logs.StoreLogs([]*raft.Log{entry(13), entry(15)}); err == nil {
		t.Error("entries 13 and 15 in one call: got nil, want an error")
	}
}

func TestLog_DeleteRange(t *testing.T) {
	for name, c := range map[string]struct{ from, to, first, last uint64 }{
		"old entries":      {1, 4, 5, 10},
		"new entries":      {8, 10, 1, 7},
		"all":              {1, 10, 0, 0},
		"beyond both ends": {0, 99, 0, 0},
		"missing entries":  {11, 12, 1, 10},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &memoryDisk{}
			s := mustOpen(t, disk, Options{})
			must(t, s.Logs.StoreLogs(entries(1, 10)), s.Logs.DeleteRange(c.from, c.to))
			checkLogRange(t, s.Logs, c.first, c.last)
			mustClose(t, s)
			s = mustOpen(t, disk, Options{})
			checkLogRange(t, s.Logs, c.first, c.last)
		})
	}
	if s := mustOpen(t, &memoryDisk{}, Options{}); s.Logs.StoreLogs(entries(1, 10)) != nil || s.Logs.DeleteRange(3, 5) == nil {
		t.Error("a range in the middle: got nil, want an error")
	}
}

var reopenRounds = flag.Int("rounds", 15, "how often a random table is closed and read again")

// After writes of any order and size, the file reads back correctly and is never reported as damaged.
func TestTable_AgreesWithAModel(t *testing.T) {
	r := seed.Rand(t)
	dir := Directory(t.TempDir())
	vol, want, err := dir.Open(Records{"identity": []byte("me")})
	must(t, err)
	next, first := uint64(1), uint64(1)
	for range *reopenRounds {
		for range 10 {
			changes := Records{"raft": make([]byte, r.IntN(300))}
			switch n := r.IntN(10); {
			case n == 0 && next > first: // the log is compacted
				for to := first + r.Uint64N(next-first+1); first < to; first++ {
					changes[entryKey(first)] = nil
				}
			case n == 1 && next > first: // a new leader's conflicting entries truncate the log
				for to := next - r.Uint64N(min(20, next-first)+1); next > to; next-- {
					changes[entryKey(next-1)] = nil
				}
			default:
				for range r.IntN(200) {
					size := r.IntN(200)
					if r.IntN(50) == 0 {
						size = r.IntN(70_000)
					}
					changes[entryKey(next)] = bytes.Repeat([]byte{byte(next)}, size)
					next++
				}
			}
			must(t, vol.Write(changes))
			maps.Copy(want, changes)
			maps.DeleteFunc(want, func(_ string, v []byte) bool { return v == nil })
		}
		mustClose(t, vol)
		var got Records
		vol, got, err = dir.Open(nil)
		must(t, err)
		if !maps.EqualFunc(got, want, func(a, b []byte) bool { return slices.Equal(a, b) }) {
			t.Fatalf("got %d records, want %d with the same values", len(got), len(want))
		}
	}
	mustClose(t, vol)
}

// The keys are part of the format on disk.
func TestLog_Keys(t *testing.T) {
	for index, want := range map[uint64]string{1090: "entry 00000000000000001090", 1<<64 - 1: "entry 18446744073709551615"} {
		if got := entryKey(index); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A compaction is split into writes of a bounded size. A deletion that includes the last entry is atomic, because a crash
// must not leave a gap before the remaining entries.
func TestLog_CompactsInSteps(t *testing.T) {
	for _, c := range []struct{ from, to, wantStepEnd, wantFirst, wantLast uint64 }{{1, 199, 64, 200, 200}, {1, 200, 200, 0, 0}, {2, 200, 200, 1, 1}} {
		s := mustOpen(t, &memoryDisk{}, Options{})
		for _, e := range entries(1, 200) {
			e.Data = make([]byte, compactionStepSize/64-entryOverhead)
			must(t, s.Logs.StoreLog(e))
		}
		if got := s.log.deletionStepEnd(c.from, c.to); got != c.wantStepEnd {
			t.Errorf("%+v: the first step ends at %d", c, got)
		}
		must(t, s.Logs.DeleteRange(c.from, c.to))
		checkLogRange(t, s.Logs, c.wantFirst, c.wantLast)
	}
}

// On a busy disk, the steps of a compaction alternate with appends, so a step must delete more than an append adds.
func TestLog_CompactionOutpacesLongAppends(t *testing.T) {
	const perAppend = 4096
	s := mustOpen(t, &memoryDisk{}, Options{})
	all := entries(1, 4*perAppend)
	for _, e := range all {
		e.Data = make([]byte, 1<<20/perAppend-entryOverhead)
	}
	for batch := range slices.Chunk(all, perAppend) {
		must(t, s.Logs.StoreLogs(batch))
	}
	if got := s.log.deletionStepEnd(1, 3*perAppend); got != 2*perAppend {
		t.Errorf("the first step deletes %d entries, want %d", got, 2*perAppend)
	}
}
