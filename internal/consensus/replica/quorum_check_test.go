package replica

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/async"
)

// fakeCluster is a set of servers that respond to quorum checks.
type fakeCluster struct {
	servers       []raft.Server
	promisedTerms map[string]uint64 // by server ID; a server that is not in the map returns an error
	requestCounts map[string]int
	mu            sync.Mutex
	check         quorumCheck
	hungServer    string // the ID of a server that never responds
}

func (e *fakeCluster) confirm(t *testing.T, self string, term uint64) error {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait()
	e.requestCounts = map[string]int{}
	e.check = quorumCheck{
		fastestVoter: e.check.fastestVoter, fastestUntil: e.check.fastestUntil,
		self:            self,
		servers:         func() []raft.Server { return e.servers },
		ownPromisedTerm: func() uint64 { return e.promisedTerms[self] },
		spawn:           wg.Go,
		fastestTimer:    time.NewTimer(0), fastestResult: make(chan uint64, 1),
		newRequester: func(done func(uint64, error)) func(*async.Task, string) {
			return func(t *async.Task, id string) {
				t.Go(func(ctx context.Context) { done(e.respond(ctx, id)) })
			}
		},
	}
	return e.check.confirm(context.Background(), term)
}

func (e *fakeCluster) respond(ctx context.Context, id string) (uint64, error) {
	if id == e.hungServer {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.requestCounts[id]++
	if e.promisedTerms[id] == 0 {
		return 0, errors.New("no response")
	}
	return e.promisedTerms[id], nil
}

// members returns servers with these IDs. An ID that begins with n is a non-voter.
func members(ids ...string) []raft.Server {
	var ss []raft.Server
	for _, id := range ids {
		s := raftServer(id)
		if id[0] == 'n' {
			s.Suffrage = raft.Nonvoter
		}
		ss = append(ss, s)
	}
	return ss
}

func TestQuorumCheck_Confirm(t *testing.T) {
	const term = 7
	all := func(ids ...string) map[string]uint64 {
		m := map[string]uint64{}
		for _, id := range ids {
			m[id] = term
		}
		return m
	}
	for _, c := range []struct {
		name     string
		self     string
		servers  []raft.Server
		promised map[string]uint64
		ok       bool
	}{
		{name: "alone", self: "a", servers: members("a"), promised: all("a"), ok: true},
		{name: "alone with a later promise of its own", self: "a", servers: members("a"), promised: map[string]uint64{"a": 8}},
		{name: "all of three", self: "a", servers: members("a", "b", "c"), promised: all("a", "b", "c"), ok: true},
		{name: "two of three", self: "a", servers: members("a", "b", "c"), promised: all("a", "c"), ok: true},
		{name: "one of three", self: "a", servers: members("a", "b", "c"), promised: all("a")},
		{name: "two of four", self: "a", servers: members("a", "b", "c", "d"), promised: all("a", "b")},
		{name: "three of five", self: "a", servers: members("a", "b", "c", "d", "e"), promised: all("a", "d", "e"), ok: true},
		{name: "rule 14: non-voters are not counted", self: "a",
			servers: members("a", "b", "c", "n1", "n2"), promised: all("a", "n1", "n2")},
		{name: "rule 14: non-voters do not enlarge the majority", self: "a",
			servers: members("a", "n1", "n2"), promised: all("a"), ok: true},
		{name: "rule 14: a leader without a vote does not count itself", self: "n1",
			servers: members("a", "b", "n1"), promised: all("a", "n1")},
		{name: "rule 14: a leader that was removed does not count itself", self: "z",
			servers: members("a", "b"), promised: all("a", "z")},
		{name: "a majority promised a later term", self: "a", servers: members("a", "b", "c"),
			promised: map[string]uint64{"a": term, "b": 8, "c": 8}},
		{name: "one promised a later term", self: "a", servers: members("a", "b", "c"),
			promised: map[string]uint64{"a": term, "b": 8, "c": term}, ok: true},
		{name: "empty configuration", self: "a", servers: nil, promised: all("a")},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &fakeCluster{servers: c.servers, promisedTerms: c.promised}
				err := e.confirm(t, c.self, term)
				if (err == nil) != c.ok {
					t.Errorf("confirmed: %v (%v), want %v", err == nil, err, c.ok)
				}
				if err != nil && !errors.Is(err, errNoMajority) {
					t.Errorf("error %v, want %v", err, errNoMajority)
				}
				for id := range e.requestCounts {
					if id[0] == 'n' || id == c.self {
						t.Errorf("asked %s", id)
					}
				}
			})
		})
	}
}

func TestQuorumCheck_RetriesAFailedVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &fakeCluster{servers: members("a", "b", "c"), promisedTerms: map[string]uint64{"a": 3}}
		go func() {
			time.Sleep(quorumCheckTimeout / 2)
			e.mu.Lock()
			defer e.mu.Unlock()
			e.promisedTerms["b"] = 3
		}()
		if err := e.confirm(t, "a", 3); err != nil {
			t.Error(err)
		}
	})
}

func TestQuorumCheck_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		e := &fakeCluster{servers: members("a", "b", "c"), promisedTerms: map[string]uint64{"a": 3}}
		if err := e.confirm(t, "a", 3); !errors.Is(err, errNoMajority) {
			t.Errorf("error %v", err)
		}
		if got := time.Since(start); got != quorumCheckTimeout {
			t.Errorf("ended after %v, want %v", got, quorumCheckTimeout)
		}
		if e.requestCounts["b"] < 2 {
			t.Errorf("asked b %d times", e.requestCounts["b"])
		}
	})
}

// G3: a check contacts just the fastest voter when that voter's confirmation completes a majority. In every other case
// it contacts all voters.
func TestQuorumCheck_AsksTheFastestVoterFirst(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fakeCluster)
		ok     bool
		asked  int
	}{
		"nothing has changed":              {func(*fakeCluster) {}, true, 1},
		"its validity has ended":           {func(*fakeCluster) { time.Sleep(fastestVoterValidity) }, true, 2},
		"it hangs":                         {func(e *fakeCluster) { e.hungServer, e.promisedTerms["c"] = "b", 3 }, true, 1},
		"it promised a later term":         {func(e *fakeCluster) { e.promisedTerms["b"] = 4 }, false, 2},
		"the leader promised a later term": {func(e *fakeCluster) { e.promisedTerms["a"] = 4 }, false, 2},
		"rule 14: it has no vote":          {func(e *fakeCluster) { e.servers[1].Suffrage = raft.Nonvoter }, false, 1},
		"rule 14: a voter was added":       {func(e *fakeCluster) { e.servers = members("a", "b", "c", "d") }, false, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &fakeCluster{servers: members("a", "b", "c"), promisedTerms: map[string]uint64{"a": 3, "b": 3}}
				if err := e.confirm(t, "a", 3); err != nil {
					t.Fatal(err)
				}
				c.change(e)
				began := time.Now()
				err := e.confirm(t, "a", 3)
				if (err == nil) != c.ok || len(e.requestCounts) != c.asked || (c.ok && time.Since(began) > fastestVoterTimeout) {
					t.Errorf("got %v after %v from %v, want confirmed %v and %d asked", err, time.Since(began), e.requestCounts, c.ok, c.asked)
				}
			})
		})
	}
}

func TestQuorumCheck_DoesNotAllocateAfterACancelledRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, silent := startLeader(t), true
		q := quorumCheck{fastestUntil: time.Now().Add(time.Hour), fastestTimer: time.NewTimer(0), fastestResult: make(chan uint64, 1)}
		q.newRequester = func(done func(uint64, error)) func(*async.Task, string) {
			return func(t *async.Task, _ string) {
				if silent {
					_ = t.Enter(async.CancelFunc(func(cause error) { done(0, cause) }))
					return
				}
				done(1, t.Err())
			}
		}
		if q.askFastestVoter(t.Context(), 1) {
			t.Error("a silent voter has confirmed")
		}
		silent = false
		latest := r.cachedServers(r.raft.CurrentTerm())
		if got := testing.AllocsPerRun(1000, func() {
			latest()
			if !q.askFastestVoter(t.Context(), 1) {
				t.Fatal("not confirmed")
			}
		}); got > 0 {
			t.Errorf("allocations: got %v, want none", got)
		}
	})
}
