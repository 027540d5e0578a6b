package membership

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// blackHoleAddress is an address at which fakePeers drops every probe.
const blackHoleAddress = "hole:7400"

var threeFounders = cluster.Founders("a:7400", "b:7400", "c:7400")

// fakePeers implements Calls with a fixed probe response for each address.
type fakePeers map[string]ProbeResponse

func (p fakePeers) Hello(ctx context.Context, address string, _ Probe) (ProbeResponse, error) {
	if address == blackHoleAddress {
		<-ctx.Done()
		return ProbeResponse{}, ctx.Err()
	}
	resp, ok := p[address]
	if !ok {
		return resp, net.ErrClosed
	}
	return resp, nil
}

func (fakePeers) Remove(context.Context, string, string) error { return errors.ErrUnsupported }

func (fakePeers) Record(context.Context, string, *Swap) (cluster.Record, error) {
	return cluster.Record{}, errors.ErrUnsupported
}

func (fakePeers) Survey(context.Context, string) []Server { return nil }

// newTestMembership returns the membership of node "a" at a:7400, with an empty data directory.
func newTestMembership(t *testing.T, in cluster.Cluster, peers fakePeers) *Membership {
	t.Helper()
	store, err := raftstore.Open(raftstore.Directory(t.TempDir()), raftstore.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return New(Config{
		Store: store, Listen: "a:7400", Cluster: in, Voters: 3, Calls: peers, Logger: hclog.NewNullLogger(),
	})
}

// newRegistry returns an empty in-memory registry, and the Cluster setting that connects node "a" to it.
func newRegistry() (*clustertest.Memory, cluster.Cluster) {
	memory := clustertest.NewMemory(1)
	return memory, cluster.Recorded(memory.Start("a"))
}

// runningServer describes a server that runs Raft. Its node ID, host and place are derived from its server ID.
func runningServer(id string) Server {
	return Server{ID: id, Node: id, Address: id + ":7400", Place: "vol-" + id, Incarnation: 1}
}

// votingMembers returns these servers as voters.
func votingMembers(ids ...string) (members []Member) {
	for _, id := range ids {
		members = append(members, Member{runningServer(id), true})
	}
	return members
}

// responsesFrom returns responses from these servers of cluster "x".
func responsesFrom(ids ...string) fakePeers {
	responses := fakePeers{}
	for _, id := range ids {
		responses[id+":7400"] = ProbeResponse{From: runningServer(id), Cluster: "x"}
	}
	return responses
}

// recordWith returns a record of cluster "x" with these sets of voters.
func recordWith(sets ...[]Member) cluster.Record {
	return cluster.Record{Cluster: "x", Origin: "x", Generation: 1, Change: 1, Voters: recordedVoters(sets)}
}

// goneServers returns a goneFunc for which exactly these servers are gone.
func goneServers(ids ...string) goneFunc {
	return func(v cluster.Voter) bool { return slices.Contains(ids, v.Server) }
}

// containsOrBothEmpty reports whether text contains want. An empty want matches only an empty text.
func containsOrBothEmpty(text, want string) bool {
	return strings.Contains(text, want) && (text == "") == (want == "")
}

// errorText returns the text of err, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// assertWaits asserts that ResolveCluster neither succeeds nor fails, for a reason that contains want.
func assertWaits(t *testing.T, m *Membership, want string) {
	t.Helper()
	if done, err := m.ResolveCluster(t.Context()); done || err != nil || !strings.Contains(m.WaitReason(), want) {
		t.Fatalf("done: %t, error: %v, waiting for %q; want to wait for %q", done, err, m.WaitReason(), want)
	}
}

// assertResolves asserts that ResolveCluster succeeds.
func assertResolves(t *testing.T, m *Membership) {
	t.Helper()
	if done, err := m.ResolveCluster(t.Context()); !done || err != nil {
		t.Fatalf("done: %t, error: %v, waiting for %q; want success", done, err, m.WaitReason())
	}
}
