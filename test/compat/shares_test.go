package compat

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/netns"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// sharers runs builds of testdata/sharer, each in its own network namespace.
type sharers struct {
	*processCluster
	hosts  *netns.Net
	events *os.File // the standard output of all replicas, so its lines are in the order of the events

	read []holding // the events that have been parsed
	size int       // their bytes
}

// holding is an event of a sharer.
type holding struct {
	Caller, Load, Name, Error string
	Token                     uint64
	Ended                     bool
	Killed                    string // written by the test: this replica holds nothing any more
}

func newSharers(t *testing.T) *sharers {
	skipWithoutBinaries(t)
	hosts, err := netns.New(threeNodes...)
	if err != nil && os.Getenv("CI") == "" {
		t.Skipf("needs network namespaces: %v", err)
	}
	must(t, err)
	t.Cleanup(hosts.Close)
	s := &sharers{processCluster: newProcessCluster(t, threeNodes...), hosts: hosts}
	for _, id := range threeNodes {
		s.Addrs[id] = hosts.Addr(id) + ":7400"
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return hosts.Dial(ctx, "", addr) }
	s.client.Close()
	s.client, err = client.Open(client.Config{Addrs: s.AddrList(), Dial: dial})
	must(t, err)
	s.events, err = os.OpenFile(filepath.Join(s.Dir, "events"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	t.Cleanup(func() { s.events.Close() })
	return s
}

// start starts a replica, whose client starts at the next member.
func (s *sharers) start(id, version string) {
	next := threeNodes[(slices.Index(threeNodes, id)+1)%len(threeNodes)]
	cmd := exec.Command(programOf(version+"-sharer"),
		"-id", id, "-dir", s.DirOf(id), "-listen", s.Addrs[id], "-founders", strings.Join(s.AddrList(), ","), "-member", s.Addrs[next])
	cmd.Stdout = s.events
	s.Nodes[id] = process.Options{Launch: func(cmd *exec.Cmd) error { return s.hosts.Start(id, cmd) }}.Start(s.t, cmd)
}

func (s *sharers) makeLeader(id string) {
	eventually(s.t, "node "+id+" leads", func() bool {
		leader, _ := s.client.Transfer(testContext(s.t), id)
		return leader == id
	})
}

func (s *sharers) cutOff(id string, cut bool) {
	for _, other := range threeNodes {
		if other != id {
			must(s.t, s.hosts.Cut(id, other, cut), s.hosts.Cut(other, id, cut))
		}
	}
}

// holdings returns the events so far.
func (s *sharers) holdings() []holding {
	text, err := os.ReadFile(s.events.Name())
	must(s.t, err)
	for line := range strings.Lines(string(text[s.size:])) {
		if strings.HasSuffix(line, "\n") { // otherwise the line is still being written
			var h holding
			must(s.t, json.Unmarshal([]byte(line), &h))
			s.read, s.size = append(s.read, h), s.size+len(line)
		}
	}
	return s.read
}

// awaitGrants waits until each load has served so many callers at least n more times, and returns their grants since the call.
func (s *sharers) awaitGrants(callers, n int, loads ...string) (byLoad map[string]map[string]int) {
	s.t.Helper()
	from := len(s.holdings())
	eventually(s.t, "every caller is served: "+strings.Join(loads, ", "), func() bool {
		byLoad = map[string]map[string]int{}
		for _, load := range loads {
			byLoad[load] = map[string]int{}
		}
		for _, h := range s.holdings()[from:] {
			if h.Ended && byLoad[h.Load] != nil {
				byLoad[h.Load][h.Caller]++
			}
		}
		return !slices.ContainsFunc(loads, func(load string) bool {
			served := slices.DeleteFunc(slices.Collect(maps.Values(byLoad[load])), func(grants int) bool { return grants < n })
			return len(served) < callers
		})
	})
	return byLoad
}

// wantFairShares checks that the node and the client of each of so many replicas get about the same share.
func (s *sharers) wantFairShares(when string, replicas int) {
	s.t.Helper()
	s.awaitGrants(2*replicas, 3, "permits", "sets") // the last callers have found the queue
	for load, grants := range s.awaitGrants(2*replicas, 20, "permits", "sets") {
		s.t.Logf("%s, %s: %v", when, load, grants)
		if shares := slices.Collect(maps.Values(grants)); slices.Max(shares) > 2*slices.Min(shares) {
			timing.Errorf(s.t, "%s: the shares of the %s are unfair", when, load)
		}
	}
}

// checkExclusion fails the test if a name has had two holders, a token has not grown, or a call was invalid.
func (s *sharers) checkExclusion() {
	latest := map[string]holding{}
	for _, h := range s.holdings() {
		switch last := latest[h.Name]; {
		case h.Error != "":
			s.t.Errorf("%s: %s", h.Caller, h.Error)
		case h.Killed != "":
			for name, l := range latest {
				l.Ended = l.Ended || strings.HasPrefix(l.Caller, h.Killed+"/")
				latest[name] = l
			}
		case !h.Ended && last.Token != 0 && (!last.Ended || h.Token <= last.Token):
			s.t.Errorf("%+v follows %+v", h, last)
		default:
			latest[h.Name] = h
		}
	}
}

// Three replicas share a semaphore and a name through a rolling upgrade, a crash, a partition and a rollback. Callers of each
// version are served under a leader and through a member of the other.
func TestBinaries_ReplicasSharePermitsAndAName(t *testing.T) {
	t.Parallel()
	s := newSharers(t)
	defer s.checkExclusion()
	everyWorkerIsServed := func() { s.awaitGrants(4*len(threeNodes), 3, "own permit", "own set") }
	replace := func(id, version string) {
		s.Stop(id)
		s.start(id, version)
	}
	for _, id := range threeNodes {
		s.start(id, *latestRelease)
	}
	everyWorkerIsServed()
	replace("a", "current")
	for _, leader := range []string{"b", "a", "c"} {
		s.makeLeader(leader)
		everyWorkerIsServed()
	}
	replace("b", "current")
	s.makeLeader("c")
	everyWorkerIsServed()
	replace("c", "current")
	s.wantFairShares("after the upgrade", 3)

	s.makeLeader("a")
	s.Kill("a")
	must(t, json.NewEncoder(s.events).Encode(holding{Killed: "a"}))
	s.wantFairShares("after the leader's crash", 2)
	s.start("a", "current")
	s.makeLeader("b")
	everyWorkerIsServed()

	s.cutOff("c", true)
	s.wantFairShares("during a partition", 2)
	s.cutOff("c", false)
	s.wantFairShares("after the partition", 3)

	replace("c", *latestRelease)
	s.makeLeader("c")
	everyWorkerIsServed()
}
