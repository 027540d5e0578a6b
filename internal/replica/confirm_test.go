package replica

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/async"
)

// electorate is a made-up cluster whose servers answer a round.
type electorate struct {
	servers  []raft.Server
	promised map[string]uint64 // by id; who is missing does not answer
	asked    map[string]int
	mu       sync.Mutex
	last     round
	hangs    string // the id of one that says nothing
}

func (e *electorate) confirm(t *testing.T, self string, term uint64) error {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait()
	e.asked = map[string]int{}
	e.last = round{
		quickest: e.last.quickest, until: e.last.until,
		self:     self,
		servers:  func() []raft.Server { return e.servers },
		promised: func() uint64 { return e.promised[self] },
		start:    wg.Go,
		patience: time.NewTimer(0), promises: make(chan uint64, 1),
		asker: func(done func(uint64, error)) func(*async.Task, string) {
			return func(t *async.Task, id string) {
				t.Go(func(ctx context.Context) { done(e.answer(ctx, id)) })
			}
		},
	}
	return e.last.confirm(context.Background(), term)
}

func (e *electorate) answer(ctx context.Context, id string) (uint64, error) {
	if id == e.hangs {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.asked[id]++
	if e.promised[id] == 0 {
		return 0, errors.New("no answer")
	}
	return e.promised[id], nil
}

// members makes servers, those whose id begins with n without a vote.
func members(ids ...string) []raft.Server {
	var ss []raft.Server
	for _, id := range ids {
		s := server(id)
		if id[0] == 'n' {
			s.Suffrage = raft.Nonvoter
		}
		ss = append(ss, s)
	}
	return ss
}

func TestRound_Confirm(t *testing.T) {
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
		{name: "rule 14: those without a vote are not counted", self: "a",
			servers: members("a", "b", "c", "n1", "n2"), promised: all("a", "n1", "n2")},
		{name: "rule 14: nor do they raise what is needed", self: "a",
			servers: members("a", "n1", "n2"), promised: all("a"), ok: true},
		{name: "rule 14: a leader without a vote does not count itself", self: "n1",
			servers: members("a", "b", "n1"), promised: all("a", "n1")},
		{name: "rule 14: a leader that was removed does not count itself", self: "z",
			servers: members("a", "b"), promised: all("a", "z")},
		{name: "a majority promised a later term", self: "a", servers: members("a", "b", "c"),
			promised: map[string]uint64{"a": term, "b": 8, "c": 8}},
		{name: "one promised a later term", self: "a", servers: members("a", "b", "c"),
			promised: map[string]uint64{"a": term, "b": 8, "c": term}, ok: true},
		{name: "nobody is a member", self: "a", servers: nil, promised: all("a")},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &electorate{servers: c.servers, promised: c.promised}
				err := e.confirm(t, c.self, term)
				if (err == nil) != c.ok {
					t.Errorf("confirmed: %v (%v), want %v", err == nil, err, c.ok)
				}
				if err != nil && !errors.Is(err, errNoMajority) {
					t.Errorf("error %v, want %v", err, errNoMajority)
				}
				for id := range e.asked {
					if id[0] == 'n' || id == c.self {
						t.Errorf("asked %s", id)
					}
				}
			})
		})
	}
}

func TestRound_AsksAgainWhoDidNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &electorate{servers: members("a", "b", "c"), promised: map[string]uint64{"a": 3}}
		go func() {
			time.Sleep(confirmLimit / 2)
			e.mu.Lock()
			defer e.mu.Unlock()
			e.promised["b"] = 3
		}()
		if err := e.confirm(t, "a", 3); err != nil {
			t.Error(err)
		}
	})
}

func TestRound_RoundEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		e := &electorate{servers: members("a", "b", "c"), promised: map[string]uint64{"a": 3}}
		if err := e.confirm(t, "a", 3); !errors.Is(err, errNoMajority) {
			t.Errorf("error %v", err)
		}
		if got := time.Since(start); got != confirmLimit {
			t.Errorf("ended after %v, want %v", got, confirmLimit)
		}
		if e.asked["b"] < 2 {
			t.Errorf("asked b %d times", e.asked["b"])
		}
	})
}

// G3: the voter that was the quickest is asked alone only where its word makes a majority.
func TestRound_AsksTheQuickestFirst(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*electorate)
		ok     bool
		asked  int
	}{
		"nothing has changed":         {func(*electorate) {}, true, 1},
		"a while later":               {func(*electorate) { time.Sleep(quickestTime) }, true, 2},
		"it hangs":                    {func(e *electorate) { e.hangs, e.promised["c"] = "b", 3 }, true, 1},
		"it promised a later term":    {func(e *electorate) { e.promised["b"] = 4 }, false, 2},
		"the leader did":              {func(e *electorate) { e.promised["a"] = 4 }, false, 2},
		"rule 14: it has no vote":     {func(e *electorate) { e.servers[1].Suffrage = raft.Nonvoter }, false, 1},
		"rule 14: there are now more": {func(e *electorate) { e.servers = members("a", "b", "c", "d") }, false, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &electorate{servers: members("a", "b", "c"), promised: map[string]uint64{"a": 3, "b": 3}}
				if err := e.confirm(t, "a", 3); err != nil {
					t.Fatal(err)
				}
				c.change(e)
				began := time.Now()
				err := e.confirm(t, "a", 3)
				if (err == nil) != c.ok || len(e.asked) != c.asked || c.ok && time.Since(began) > aloneLimit {
					t.Errorf("got %v after %v from %v, want confirmed %v and %d asked", err, time.Since(began), e.asked, c.ok, c.asked)
				}
			})
		})
	}
}

func TestRound_AllocatesNothingAlsoAfterACancelledQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, silent := leads(t), true
		q := round{until: time.Now().Add(time.Hour), patience: time.NewTimer(0), promises: make(chan uint64, 1)}
		q.asker = func(done func(uint64, error)) func(*async.Task, string) {
			return func(t *async.Task, _ string) {
				if silent {
					_ = t.Enter(async.CancelFunc(func(cause error) { done(0, cause) }))
					return
				}
				done(1, t.Err())
			}
		}
		if q.askQuickest(t.Context(), 1) {
			t.Error("a silent voter has confirmed")
		}
		silent = false
		latest := r.latestIn(r.raft.CurrentTerm())
		if got := testing.AllocsPerRun(1000, func() {
			if latest(); !q.askQuickest(t.Context(), 1) {
				t.Fatal("not confirmed")
			}
		}); got > 0 {
			t.Errorf("allocations: got %v, want none", got)
		}
	})
}
