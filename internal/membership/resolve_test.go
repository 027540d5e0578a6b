package membership

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// fakePeers are others, by the addresses at which they answer greetings.
type fakePeers map[string]Greeting

func (t fakePeers) Hello(_ context.Context, address string, _ Probe) (Greeting, error) {
	g, ok := t[address]
	if !ok {
		return g, net.ErrClosed
	}
	return g, nil
}

func (fakePeers) Remove(context.Context, string, string) error { return errors.ErrUnsupported }

func (fakePeers) Record(context.Context, string, *Swap) (cluster.Record, error) {
	return cluster.Record{}, errors.ErrUnsupported
}

func (fakePeers) Survey(context.Context, string) []Server { return nil }

// newTestMembership returns the membership of a node at a:7400 with an empty disk.
func newTestMembership(t *testing.T, in cluster.Cluster, others fakePeers) *Membership {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return New(Config{Store: store, Listen: "a:7400", Cluster: in, Voters: 3, Calls: others, Logger: hclog.NewNullLogger()})
}

// G1: while the founders are asked one by one, one that was empty may join a cluster, and
// another one lose its disk. So they have to be the same, and empty, twice.
func TestResolveCluster_ProbesFoundersTwice(t *testing.T) {
	list := cluster.Founders("a:7400", "b:7400", "c:7400")
	empty := func(serverID string) Greeting {
		return Greeting{From: Server{Disk: serverID}, Addresses: list.Founders(), Process: 1}
	}
	others := fakePeers{"b:7400": empty("b1"), "c:7400": empty("c1")}
	m := newTestMembership(t, list, others)
	enter := func(want bool) {
		t.Helper()
		if formed, err := m.Enter(t.Context()); err != nil || formed != want {
			t.Fatalf("formed %t, %v; want %t", formed, err, want)
		}
	}
	enter(false)
	others["b:7400"] = empty("b2")
	enter(false)
	enter(true)
	if got := m.Identity().Founders; !slices.Contains(got, "b2") || len(got) != 3 {
		t.Errorf("founders %v, want the disks that were there twice", got)
	}
}

// G5: a leader that was deposed, and does not know it, may not know either that this disk is
// a member. Only one of the present term is believed.
func TestCheckRemoved_IgnoresDeposedLeader(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	if _, err := m.Enter(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := m.cfg.Store.Stable.SetUint64([]byte("CurrentTerm"), 5); err != nil {
		t.Fatal(err)
	}
	said := Greeting{From: Server{Node: "b"}, Cluster: m.Cluster(), Leads: true, Term: 4}
	if err := m.checkRemoved(map[string]Greeting{"b:7400": said}); err != nil || m.Identity().GivenUp {
		t.Errorf("a deposed leader does not list this disk: %v", err)
	}
	said.Term = 5
	if err := m.checkRemoved(map[string]Greeting{"b:7400": said}); !errors.Is(err, ErrRemoved) || !m.Identity().GivenUp {
		t.Errorf("the leader does not list this disk: %v, want %v", err, ErrRemoved)
	}
}

// G1: the record of a later leader stays, whatever an earlier one still wants to write.
func TestWriteVoters_KeepsRecordOfLaterLeader(t *testing.T) {
	memory := clustertest.NewMemory(1)
	m := newTestMembership(t, cluster.Recorded(memory.Start("a")), nil)
	m.ids.id.Cluster, m.ids.id.Generation = "x", 1
	later := cluster.Record{Cluster: "x", Generation: 1, Term: 7, Voters: [][]cluster.Voter{{{Server: "b"}}}}
	memory.SetRecord(later)
	if err := m.writeVoters(t.Context(), 6, []Member{{Server: Server{Disk: "a"}}}); err == nil || !memory.Record().Equal(later) {
		t.Errorf("the leader of term 6 writes over that of term 7: %v, %+v", err, memory.Record())
	}
}
