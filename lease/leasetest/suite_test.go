package leasetest

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// mutant is a store with one deliberate bug.
type mutant struct {
	name       string // describes the bug
	detectedBy string // the case that must detect it
	hooks      func(s *memstore.Store) hooks
}

var mutants = slices.Concat(acquireMutants, renewMutants, releaseMutants, contextMutants, invalidMutants, nameMutants,
	waitMutants, multiMutants, readMutants, dataMutants, watchMutants, atomicMutants, databaseMutants)

// suiteWithHooks returns a Suite for a store with hooks. Reopen returns the same store.
func suiteWithHooks(hooksOf func(s *memstore.Store) hooks) Suite {
	return Suite{
		Open: func(t testing.TB) lease.Store {
			s := newMemoryStore(t)
			return &hookedStore{Store: s, hooks: hooksOf(s)}
		},
		Reopen: func(_ testing.TB, s lease.Store) lease.Store { return s },
		Closes: true,
	}
}

func noHooks(*memstore.Store) hooks { return hooks{} }

func TestSuite_PassesACorrectStore(t *testing.T) {
	for _, c := range allCases() {
		t.Run(c.name, func(t *testing.T) {
			if r := runCase(t, suiteWithHooks(noHooks), c); r.failed || r.skipped {
				t.Errorf("failed %v, skipped %v:\n%s", r.failed, r.skipped, r.summary())
			}
		})
	}
}

// A correct store may be slow and may require retries.
func TestSuite_PassesASlowAndUnreliableStore(t *testing.T) {
	for _, c := range allCases() {
		t.Run(c.name, func(t *testing.T) {
			if r := runCase(t, suiteWithHooks(lossyNetwork{seed.Rand(t)}.hooks), c); r.failed {
				t.Errorf("skipped %v:\n%s", r.skipped, r.summary())
			}
		})
	}
}

func TestSuite_RejectsABrokenStore(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			r := runCase(t, suiteWithHooks(m.hooks), caseNamed(t, m.detectedBy))
			if !r.failed {
				t.Fatalf("the case %q passes (skipped: %v):\n%s", m.detectedBy, r.skipped, r.summary())
			}
			t.Log(r.summary())
		})
	}
}

// The author of a store reads the first message of a case, so that one must name the cause.
func TestSuite_NamesTheCause(t *testing.T) {
	literal := func(g lease.Grant, err error) (lease.Grant, error) {
		return lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token, TTL: g.TTL}, err
	}
	const isLiteral = "a Grant literal, which has no deadline: build it with lease.NewAnchor"
	for name, tt := range map[string]struct {
		hooks func(s *memstore.Store) hooks
		want  string
	}{
		"List omits the data": {alterListed(func(r *lease.Record) { r.Data = nil }), `with Data "" and DataToken`},
		"Acquire returns a literal": {func(s *memstore.Store) hooks {
			return hooks{acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
				return literal(s.Acquire(ctx, name, owner, ttl))
			}}
		}, isLiteral},
		"Renew returns a literal": {func(s *memstore.Store) hooks {
			return hooks{renew: func(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
				return literal(s.Renew(ctx, g, ttl))
			}}
		}, isLiteral},
		"AcquireWait returns a literal": {func(s *memstore.Store) hooks {
			return hooks{wait: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
				return literal(s.AcquireWait(ctx, name, owner, ttl))
			}}
		}, isLiteral},
		"AcquireAll returns literals": {func(s *memstore.Store) hooks {
			return hooks{acquireAll: func(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
				grants, err := s.AcquireAll(ctx, names, owner, ttl)
				for i, g := range grants {
					grants[i], _ = literal(g, nil)
				}
				return grants, err
			}}
		}, isLiteral},
	} {
		t.Run(name, func(t *testing.T) {
			failed := 0
			for _, c := range allCases() {
				if r := runCase(t, suiteWithHooks(tt.hooks), c); r.failed {
					failed++
					if !strings.Contains(r.summary(), tt.want) {
						t.Errorf("%q fails without saying %q:\n%s", c.name, tt.want, r.summary())
					}
				}
			}
			if failed == 0 {
				t.Error("all cases pass")
			}
		})
	}
}

func TestSuite_RejectsAStoreWithoutDurability(t *testing.T) {
	for _, name := range []string{"G2 tokens rise across re-opening", "G5 a grant is kept across re-opening", "G5 data is kept across re-opening"} {
		suite := suiteWithHooks(noHooks)
		suite.Reopen = func(t testing.TB, _ lease.Store) lease.Store { return newMemoryStore(t) }
		if r := runCase(t, suite, caseNamed(t, name)); !r.failed {
			t.Errorf("the case %q passes with a store that keeps nothing", name)
		}
	}
}

// Every case must be able to fail, or it would test nothing.
func TestSuite_EveryCaseRejectsSomeStore(t *testing.T) {
	for _, c := range allCases() {
		killed := slices.ContainsFunc(mutants, func(m mutant) bool { return m.detectedBy == c.name })
		if !killed && c.needs&needReopen == 0 {
			t.Errorf("no broken store is rejected by the case %q", c.name)
		}
	}
}

func TestSuite_SkipsUnsupportedInterfaces(t *testing.T) {
	// The wrapper hides all optional interfaces of the store.
	suite := Suite{Open: func(t testing.TB) lease.Store { return struct{ lease.Store }{newMemoryStore(t)} }}
	for _, c := range allCases() {
		if r := runCase(t, suite, c); r.failed || r.skipped != (c.needs != 0) {
			t.Errorf("%q: failed %v, skipped %v, want skipped %v:\n%s", c.name, r.failed, r.skipped, c.needs != 0, r.summary())
		}
	}
}

func TestSuite_UsesAllHandles(t *testing.T) {
	// The suite must fail if Others returns an independent store instead of a handle to the same one.
	suite := Suite{
		Open:   func(t testing.TB) lease.Store { return newMemoryStore(t) },
		Others: func(t testing.TB, _ lease.Store) []lease.Store { return []lease.Store{newMemoryStore(t)} },
	}
	for _, name := range []string{
		"G1 a second owner is refused and told who holds the name", "G1 of 64 contenders one wins",
		"a waiter is granted the name when it is released", "data is read as it was written",
	} {
		if r := runCase(t, suite, caseNamed(t, name)); !r.failed {
			t.Errorf("the case %q passes", name)
		}
	}
}

const childEnv = "LEASETEST_CHILD"

// TestChild is run by TestRun_FailsTheSubtest in a process of its own.
func TestChild(t *testing.T) {
	if os.Getenv(childEnv) == "" {
		t.Skip("only for TestRun_FailsTheSubtest")
	}
	Suite{
		MinTTL: 20 * time.Millisecond,
		Open: func(t testing.TB) lease.Store {
			s, err := memstore.Open(memstore.Config{Limits: lease.Limits{MinTTL: 20 * time.Millisecond}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { s.Close() })
			return &hookedStore{Store: s, hooks: grantHeldLeases(s)}
		},
	}.Run(t)
}

func TestRun_FailsTheSubtest(t *testing.T) {
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestChild$/^(G1|G2)_", "-test.v", "-test.timeout=60s")
	child.Env = append(os.Environ(), childEnv+"=1")
	out, err := child.CombinedOutput()
	if err == nil {
		t.Errorf("the process of a broken store ended without an error")
	}
	for _, line := range []string{
		"--- FAIL: TestChild/G1_a_second_owner_is_refused_and_told_who_holds_the_name",
		"--- PASS: TestChild/G1_a_free_name_is_granted",
		"--- SKIP: TestChild/G2_tokens_rise_across_re-opening",
		"Suite.Reopen is nil",
	} {
		if !strings.Contains(string(out), line) {
			t.Errorf("the output lacks %q", line)
		}
	}
	if t.Failed() {
		t.Logf("%s", out)
	}
}

func TestRun_WithoutOpenPanics(t *testing.T) {
	defer func() {
		if s, _ := recover().(string); !strings.Contains(s, "Suite.Run") {
			t.Errorf("recovered %q, want a message that names the method", s)
		}
	}()
	Suite{}.Run(t)
}
