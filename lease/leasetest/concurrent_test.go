package leasetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

var casesWithTurns = []string{
	"G1 contenders that take turns never overlap",
	"G1 owners of intersecting sets of names never overlap",
	"G1 AcquireAny of three names admits at most three owners",
}

// Only releases are slow, so a holder acquires its lease again before the others ask. They wait for
// longer than Patience, although each call is well within it.
func TestSuite_PassesAStoreThatIsNotFair(t *testing.T) {
	suite := suiteWithHooks(func(s *memstore.Store) hooks {
		return hooks{release: func(ctx context.Context, g lease.Grant) error {
			time.Sleep(100 * time.Millisecond)
			return s.Release(ctx, g)
		}}
	})
	suite.Patience = 300 * time.Millisecond
	for _, name := range casesWithTurns {
		assertPasses(t, suite, caseNamed(t, name))
	}
}

func TestSuite_FailsAStoreThatAlwaysRefusesOneOwner(t *testing.T) {
	const refused = "owner 0"
	suite := suiteWithHooks(func(s *memstore.Store) hooks {
		return hooks{
			acquire: func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
				if owner == refused {
					return lease.Grant{}, &lease.HeldError{Name: name}
				}
				return s.Acquire(ctx, name, owner, ttl)
			},
			acquireAll: func(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
				if owner == refused {
					return nil, &lease.HeldError{Name: names[0]}
				}
				return s.AcquireAll(ctx, names, owner, ttl)
			},
		}
	})
	for _, name := range casesWithTurns {
		if r := runCase(t, suite, caseNamed(t, name)); !r.failed || !strings.Contains(r.summary(), "timed out after 30s") {
			t.Errorf("%q: failed %v, want a timeout:\n%s", name, r.failed, r.summary())
		}
	}
}
