package membership

import (
	"errors"
	"testing"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// G5: a deposed leader that still believes it leads may not know that this server is a member. So only the member list
// of a leader of the current term counts.
func TestCheckRemoved_IgnoresDeposedLeader(t *testing.T) {
	m := newTestMembership(t, cluster.Alone(), nil)
	assertResolves(t, m)
	if err := m.cfg.Store.Stable.SetUint64([]byte("CurrentTerm"), 5); err != nil {
		t.Fatal(err)
	}
	resp := ProbeResponse{From: Server{Node: "b"}, Cluster: m.Cluster(), IsLeader: true, Term: 4}
	if err := m.resolver.checkStillMember(fakePeers{"b:7400": resp}); err != nil || m.Identity().ResetOnStart {
		t.Errorf("a deposed leader does not list this server: %v", err)
	}
	resp.Term = 5
	err := m.resolver.checkStillMember(fakePeers{"b:7400": resp})
	if !errors.Is(err, ErrRemoved) || !m.Identity().ResetOnStart {
		t.Errorf("the leader does not list this server: %v, want %v", err, ErrRemoved)
	}
}

// G5: a copied or rolled-back directory may lack votes and entries.
func TestCheckCopy(t *testing.T) {
	peers := fakePeers{}
	m := newTestMembership(t, threeFounders, peers)
	m.ids.id.Incarnation = 3
	m.cfg.NodeIDsCertified = func() bool { return true }
	self := m.ServerID()
	peers["original:7400"] = ProbeResponse{From: Server{ID: self}}
	for _, c := range []struct {
		name  string
		known Server // this server, as another member describes it
		want  string
	}{
		{"an ordinary restart", Server{Node: "a", Incarnation: 2}, ""},
		{"the node ID is unknown", Server{Node: self, Incarnation: 2}, ""},
		{"this incarnation has run before", Server{Node: "a", Incarnation: 3}, "outdated copy"},
		{"a committed entry is missing", Server{Node: "a", Incarnation: 2, Committed: 1}, "outdated copy"},
		{"the original still runs", Server{Node: "a", Incarnation: 2, Address: "original:7400"}, "or a copy of it"},
		{"the certificate names another node", Server{Node: "z", Incarnation: 2}, `belongs to node "z"`},
	} {
		c.known.ID = self
		err := m.resolver.checkDirectoryNotCopied(t.Context(), fakePeers{"b:7400": {Members: []Member{{Server: c.known}}}})
		if !containsOrBothEmpty(errorText(err), c.want) || (err != nil && !errors.Is(err, raftstore.ErrDirectory)) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestCheckDuplicate(t *testing.T) {
	a := func(incarnation uint64) Server { return Server{ID: "a", Incarnation: incarnation} }
	for _, c := range []struct {
		name  string
		resp  ProbeResponse
		stops bool
	}{
		{"an earlier process", ProbeResponse{From: a(1)}, false},
		{"a copy that started at the same time", ProbeResponse{From: a(2)}, true},
		{"a member knows this process", ProbeResponse{Cluster: "x", Members: []Member{{Server: a(2)}}}, false},
		{"a member knows a later process", ProbeResponse{Cluster: "x", Members: []Member{{Server: a(3)}}}, true},
		{"another cluster knows a later process", ProbeResponse{Cluster: "y", Members: []Member{{Server: a(3)}}}, false},
	} {
		if err := checkServerIDUnique(a(2), "x", fakePeers{"b:7400": c.resp}); (err != nil) != c.stops {
			t.Errorf("%s: got %v, want an error: %t", c.name, err, c.stops)
		}
	}
}

func TestCheckOtherClusters(t *testing.T) {
	t.Run("a single-node cluster meets the founders' cluster", func(t *testing.T) {
		m := newTestMembership(t, threeFounders, nil)
		m.ids.id = asFounder(m.ids.id, m.ServerID())
		err := m.resolver.checkOtherClusters(responsesFrom("b"))
		if !errors.Is(err, raftstore.ErrDirectory) || m.Identity().ResetOnStart {
			t.Errorf("got %v, want %v without a reset", err, raftstore.ErrDirectory)
		}
	})
	t.Run("a restored cluster counts once it runs Raft", func(t *testing.T) {
		m := newRestartedVoter(t, threeFounders, nil)
		if err := m.resolver.checkOtherClusters(fakePeers{"b:7400": {Cluster: "y", Predecessors: []string{"x"}}}); err != nil {
			t.Errorf("before it runs: %v", err)
		}
		err := m.resolver.checkOtherClusters(fakePeers{"b:7400": {From: runningServer("b"), Cluster: "y", Predecessors: []string{"x"}}})
		if !errors.Is(err, ErrRemoved) || !m.cfg.Store.Identity().ResetOnStart {
			t.Errorf("got %v, want %v and a stored reset", err, ErrRemoved)
		}
	})
}
