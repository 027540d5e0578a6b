package membership

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// G2: the first token is above every token of the previous cluster.
func TestChooseFirstToken(t *testing.T) {
	for _, c := range []struct {
		name          string
		id            raftstore.Identity
		minimum, next uint64
		hasRegistry   bool
		want          uint64 // 0 for an error
	}{
		{"the clock is ahead", raftstore.Identity{MinToken: 50, Generation: 1}, 100, 1, true, 100},
		{"the record is ahead", raftstore.Identity{MinToken: 500, Generation: 1}, 100, 1, true, 500},
		{"the record has no token", raftstore.Identity{Generation: 3}, 100, 1, true, 2<<40 + 1},
		{"a restored state is behind the clock", raftstore.Identity{}, 100, 100, false, 100},
		{"a restored state is ahead", raftstore.Identity{MinToken: 1, Generation: 1}, 100, 101, true, 1<<40 + 1},
		{"a restored state is ahead, without a registry", raftstore.Identity{}, 100, 101, false, 0},
	} {
		got, err := chooseFirstToken(c.id, c.minimum, c.next, c.hasRegistry)
		if got != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%s: got %d, %v; want %d", c.name, got, err, c.want)
		}
	}
}

// The probing node may belong to a healthy cluster, which must be neither restored nor stopped.
func TestCheckNoOtherData_AdvisesToJoinARunningCluster(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	id := asFounder(m.ids.identity(), m.ids.serverID())
	id.GrantDelay = time.Second
	if err := m.ids.activate(id); err != nil {
		t.Fatal(err)
	}
	from := runningServer("b")
	from.LastIndex = 7
	m.HandleProbe(Probe{From: from, Cluster: "other"})
	if got := errorText(m.recordKeeper.checkNoOtherData()); !strings.Contains(got, raftstore.StartEmptyAdvice) {
		t.Errorf("the reason is %q, want the advice to start with an empty directory", got)
	}
}

func TestReserveTokens(t *testing.T) {
	const now, farAhead = 1000, 1000 + farAheadOfClock + 1
	for _, c := range []struct {
		name                 string
		recorded, next, want uint64
	}{
		{"half of the margin remains", now + tokenMargin/2, now, now + tokenMargin/2},
		{"less remains", now + tokenMargin/2 - 1, now, now + tokenMargin},
		{"the counter is far ahead of the clock", farAhead + tokenMargin, farAhead, farAhead + wideTokenMargin},
	} {
		if got := reserveTokens(c.recorded, c.next, now); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestPredecessor_ReservesFirstToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, memory := newRecordWriter(t)
		m.cfg.FirstToken = 5000
		first, err := m.Predecessor().FirstToken(t.Context(), 1, 1)
		if got := memory.Record().Token; err != nil || first != 5000 || got != first+tokenMargin {
			t.Errorf("first token %d, %v, recorded %d; want 5000 and a margin", first, err, got)
		}
		memory.SetRecord(cluster.Record{Cluster: "y", Origin: "x", Generation: 2, Change: 9})
		if _, err := m.Predecessor().FirstToken(t.Context(), 1, 1); err == nil || !errors.Is(m.recordKeeper.fatalError(), ErrRemoved) {
			t.Errorf("after the cluster was replaced: got %v, and the fatal error %v", err, m.recordKeeper.fatalError())
		}
	})
}
