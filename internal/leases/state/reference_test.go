package state_test

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"sort"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/internal/testkit/seed"
)

// referenceMachine is a second, deliberately simple implementation of the state machine, which the tests compare with
// the real one.
type referenceMachine struct {
	lastToken uint64
	leases    map[string]state.Lease
}

func newReferenceMachine() *referenceMachine {
	return &referenceMachine{leases: map[string]state.Lease{}}
}

// applyEntry returns the results of the commands of one entry.
func (r *referenceMachine) applyEntry(index, term uint64, cmds []state.Command) (all []state.Result) {
	for len(all) < len(cmds) {
		c := cmds[len(all)]
		all = append(all, r.apply(index, term, c))
		if c.Kind != state.KindTogether {
			continue
		}
		before := referenceMachine{r.lastToken, maps.Clone(r.leases)}
		var group []state.Result
		for _, c := range cmds[len(all):min(len(cmds), len(all)+int(c.Token))] {
			group = append(group, r.apply(index, term, c))
		}
		if i := slices.IndexFunc(group, func(r state.Result) bool { return r.Code != state.OK }); i >= 0 {
			*r = before
			group = slices.Repeat(group[i:i+1], len(group))
		}
		all = append(all, group...)
	}
	return all
}

func (r *referenceMachine) apply(index, term uint64, c state.Command) state.Result {
	if violatesLimits(c) {
		return state.Result{Code: state.Rejected}
	}
	l, there := r.leases[c.Name]
	held := there && l.Owner != ""
	mine := held && l.Token == c.Token && l.Owner == c.Owner
	current := held && l.Token == c.Token
	lost := state.Result{Code: state.NotLive}
	if held {
		lost.Lease = l
	}
	done := func() state.Result {
		r.leases[c.Name] = l
		return state.Result{Code: state.OK, Lease: l}
	}
	switch c.Kind {
	case state.KindAcquire:
		if held && l.Owner != c.Owner {
			return state.Result{Code: state.Held, Lease: l}
		}
		if held {
			if c.TTL > l.TTL {
				l.TTL = c.TTL
			}
			l.Revision = index
			return done()
		}
		r.lastToken++
		l = state.Lease{Name: c.Name, Owner: c.Owner, Token: r.lastToken, TTL: c.TTL, Revision: index,
			Data: l.Data, DataToken: l.DataToken}
		res := done()
		res.New = true
		return res
	case state.KindRenew:
		if !mine {
			return lost
		}
		if c.TTL > l.TTL {
			l.TTL = c.TTL
		}
		l.Revision = index
		return done()
	case state.KindPut:
		if !current {
			return lost
		}
		l.Data, l.DataToken = c.Data, c.Token
		if len(c.Data) == 0 {
			l.Data, l.DataToken = nil, 0
		}
		return done()
	case state.KindRelease:
		if !mine {
			return lost
		}
		return state.Result{Code: state.OK, Lease: l, Ended: r.free(index, l)}
	case state.KindBreak:
		if !held || (c.Token != 0 && !current) {
			return lost
		}
		return state.Result{Code: state.OK, Lease: l, Ended: r.free(index, l)}
	case state.KindExpire:
		var ended []state.Lease
		for _, e := range c.ExpireTargets {
			if l := r.leases[e.Name]; l.Owner != "" && l.Token == e.Token && l.Revision == e.Revision {
				ended = append(ended, r.free(index, l)...)
			}
		}
		return state.Result{Code: state.OK, Ended: sortedByName(ended)}
	case state.KindTogether:
		return state.Result{Code: state.OK}
	case state.KindEpoch:
		r.lastToken = max(r.lastToken, max(1, min(c.Token, 1<<53-1))-1)
		return state.Result{Code: state.OK, Term: term}
	}
	return state.Result{}
}

func (r *referenceMachine) free(index uint64, l state.Lease) []state.Lease {
	delete(r.leases, l.Name)
	if len(l.Data) > 0 {
		r.leases[l.Name] = state.Lease{Name: l.Name, Revision: index, Data: l.Data, DataToken: l.DataToken}
	}
	return []state.Lease{l}
}

func (r *referenceMachine) list() []state.Lease {
	var all []state.Lease
	for _, l := range r.leases {
		all = append(all, l)
	}
	return sortedByName(all)
}

func sortedByName(ls []state.Lease) []state.Lease {
	sort.Slice(ls, func(i, j int) bool { return ls[i].Name < ls[j].Name })
	return ls
}

// rapidSource is a randomSource that draws from rapid.
type rapidSource struct{ *rapid.T }

func (d rapidSource) IntN(n int) int { return rapid.IntRange(0, n-1).Draw(d.T, "die") }

func TestMachine_MatchesReference(t *testing.T) { // G1, G2, G3, G8
	rapid.Check(seed.Rapid(t), checkAgainstReference)
}

// FuzzMachine lets the fuzzer choose the commands, terms, gaps and snapshots.
func FuzzMachine(f *testing.F) { // G1, G2, G3, G8
	d := rand.New(rand.NewPCG(1, 1))
	for range 8 {
		seed := make([]byte, 4096)
		for i := range seed {
			seed[i] = byte(d.Uint32())
		}
		f.Add(seed)
	}
	f.Fuzz(rapid.MakeFuzz(checkAgainstReference))
}

func checkAgainstReference(t *rapid.T) {
	m, ref := state.New("c1"), newReferenceMachine()
	index, now, newest := uint64(0), uint64(1), uint64(0)
	promised := map[uint64]time.Duration{} // the longest TTL that was confirmed, by token
	t.Repeat(map[string]func(*rapid.T){
		"apply an entry": func(t *rapid.T) {
			index += uint64(rapid.IntRange(1, 3).Draw(t, "gap"))
			var cmds []state.Command
			for range rapid.IntRange(1, 6).Draw(t, "commands") {
				cmds = append(cmds, randomCommand(rapidSource{t}, m, now))
			}
			e := state.Entry{Term: now, Commands: cmds}
			if rapid.IntRange(0, 9).Draw(t, "late") == 0 {
				e.Term--
			}
			got, err := m.Apply(index, now, state.EncodeEntry(e))
			if err != nil {
				t.Fatal(err)
			}
			var want []state.Result
			if e.Term == now {
				want = ref.applyEntry(index, now, cmds)
			}
			for i, c := range cmds {
				switch {
				case e.Term != now && c.Kind == state.KindEpoch:
					want = append(want, ref.apply(index, now, c))
				case e.Term != now:
					want = append(want, state.Result{Code: state.Stale})
				}
				if (got[i].Code == state.Rejected) != (got[i].Faults != nil) {
					t.Fatalf("%+v: got %+v, want faults where it is Rejected", c, got[i])
				}
				got[i].Faults = nil
				if !reflect.DeepEqual(got[i], want[i]) {
					t.Fatalf("%+v: got %+v, want %+v", c, got[i], want[i])
				}
				if got[i].Code == state.OK && (c.Kind == state.KindAcquire || c.Kind == state.KindRenew) {
					promised[got[i].Lease.Token] = max(promised[got[i].Lease.Token], c.TTL)
				}
				if got[i].New {
					if got[i].Lease.Token <= newest {
						t.Fatalf("token %d after %d", got[i].Lease.Token, newest)
					}
					newest = got[i].Lease.Token
				}
			}
		},
		"change the term": func(*rapid.T) { now++ },
		"restore a snapshot": func(t *rapid.T) {
			m = restoreMachine(t, snapshotBytes(t, m))
		},
		"apply garbage": func(t *rapid.T) {
			if _, err := m.Apply(index+1, now, []byte{1, 1}); err == nil {
				t.Fatal("garbage was accepted")
			}
		},
		"": func(t *rapid.T) {
			live, data := 0, 0
			for _, l := range ref.leases {
				if l.Owner != "" {
					live++
				}
				data += len(l.Data)
				if recorded, _ := m.Get(l.Name); recorded.TTL < promised[l.Token] {
					t.Fatalf("G3: a new leader would wait %v for %q, but %v was promised", recorded.TTL, l.Name, promised[l.Token])
				}
			}
			if got, want := m.List(""), ref.list(); !reflect.DeepEqual(got, want) {
				t.Fatalf("state: got %+v, want %+v", got, want)
			}
			if names, bytes := m.Size(); names != len(ref.leases) || bytes != data {
				t.Fatalf("%d names with %d bytes of data, want %d with %d", names, bytes, len(ref.leases), data)
			}
			if m.Live() != live || m.NextToken() != ref.lastToken+1 || m.Index() != index || m.ClusterID() != "c1" {
				t.Fatalf("live %d, next token %d, index %d of %q, want %d, %d, %d of c1",
					m.Live(), m.NextToken(), m.Index(), m.ClusterID(), live, ref.lastToken+1, index)
			}
		},
	})
}

// randomSource is a source of random choices.
type randomSource interface{ IntN(n int) int }

const badTTL = time.Second + 1

// violatesLimits reports whether c is one of the invalid commands that randomCommand generates.
func violatesLimits(c state.Command) bool { return c.Name == " " || c.TTL == badTTL }

// randomCommand returns a random command. Most commands are valid and match the current state, but some are not, so
// that all result codes occur.
func randomCommand(d randomSource, m *state.Machine, term uint64) state.Command {
	pick := func(list ...string) string { return list[d.IntN(len(list))] }
	seldom := func() bool { return d.IntN(12) == 11 }
	pickLease := func() state.Lease {
		l, _ := m.Get(pick("a", "a/b", "a/c", "b", "ö", "job"))
		if l.Token == 0 || seldom() {
			l.Name, l.Token = pick("a", "a/b", "b"), uint64(1+d.IntN(30))
		}
		if l.Owner == "" || seldom() {
			l.Owner = pick("x", "y", "z")
		}
		return l
	}
	l := pickLease()
	c := state.Command{Kind: state.Kind(1 + d.IntN(9)), Name: l.Name}
	ttl := time.Duration(1+d.IntN(20)) * time.Second
	if d.IntN(150) == 0 {
		ttl = badTTL
	}
	if d.IntN(150) == 0 {
		l.Name = " "
	}
	switch c.Kind {
	case state.KindRenew:
		return renew(l, ttl)
	case state.KindRelease:
		return release(l)
	case state.KindPut:
		return put(l, pick("", "1", "22", "333"))
	case state.KindBreak:
		c.Token = l.Token * uint64(d.IntN(2)) // 0 means any grant
		return c
	case state.KindEpoch:
		return state.Command{Kind: state.KindEpoch, Token: uint64(d.IntN(100))}
	case state.KindTogether:
		return togetherCommand(d.IntN(4))
	case state.KindExpire:
		c = expire(l)
		for range d.IntN(3) {
			c.ExpireTargets = append(c.ExpireTargets, expire(pickLease()).ExpireTargets...)
		}
		return c
	}
	return acquire(l.Name, pick("x", "y", "z"), ttl)
}
