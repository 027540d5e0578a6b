package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// This file tests the worker for each tenant of docs/guides/loops.md, whose code is in example_tenants_test.go.

// tenantTable is the list of tenants, and knows where their workers run.
type tenantTable struct {
	*service

	mu       sync.Mutex
	size     int
	faults   map[string]func() error // by tenant, or by "" for the list
	replicas map[string]string       // by tenant
	starts   map[string]int
}

// withTenants runs f a minute after three replicas have started with 90 tenants.
func withTenants(t *testing.T, f func(t *testing.T, s *service, table *tenantTable)) {
	withService(t, func(t *testing.T, s *service) {
		defer slog.SetDefault(slog.Default())
		slog.SetDefault(slog.New(slog.NewTextHandler(s, nil)))
		table := &tenantTable{service: s, size: 90, replicas: map[string]string{}, starts: map[string]int{}}
		s.startReplicas(3, table.register)
		time.Sleep(time.Minute)
		f(t, s, table)
	})
}

func (b *tenantTable) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *tenantTable) injectFault(tenant string) error {
	var fault func() error
	b.locked(func() { fault = b.faults[tenant] })
	if fault == nil {
		return nil
	}
	return fault()
}

// register gives a replica workers that need a second to stop.
func (b *tenantTable) register(r *jobs.Runner, replica string) {
	list := func(context.Context) (tenants []string, err error) {
		b.locked(func() {
			for i := range b.size {
				tenants = append(tenants, fmt.Sprint("tenant-", i))
			}
		})
		if err := b.injectFault(""); err != nil {
			return nil, err
		}
		return tenants, nil
	}
	work := func(ctx context.Context, tenant string, _ lease.Grant) error {
		b.locked(func() {
			if other := b.replicas[tenant]; other != "" {
				b.t.Errorf("%s has workers on %s and %s", tenant, other, replica)
			}
			b.replicas[tenant] = replica
			b.starts[tenant]++
		})
		defer b.locked(func() { delete(b.replicas, tenant) })
		for sleep(ctx, 5*time.Second) {
			if err := b.injectFault(tenant); err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
		return ctx.Err()
	}
	tenantWorkers{list, work}.register(r, b.store)
}

// wantSpread checks that each tenant has a worker, and that each of the replicas has at least half of an even share.
func (b *tenantTable) wantSpread(replicas ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	shares := map[string]int{}
	for _, replica := range b.replicas {
		shares[replica]++
	}
	isEven := slices.Equal(slices.Sorted(maps.Keys(shares)), replicas) && 2*len(replicas)*slices.Min(slices.Collect(maps.Values(shares))) >= b.size
	if len(b.replicas) != b.size || !isEven {
		b.t.Errorf("%d tenants have the workers %v, want them spread over %v", b.size, shares, replicas)
	}
}

func TestTenantWorkers_FollowTheListAndTheReplicas(t *testing.T) {
	withTenants(t, func(t *testing.T, s *service, table *tenantTable) {
		table.wantSpread("r0", "r1", "r2")
		for _, step := range []struct {
			event    func()
			replicas []string
		}{
			{func() { table.locked(func() { table.size = 120 }) }, []string{"r0", "r1", "r2"}},
			{func() { table.locked(func() { table.size = 60 }) }, []string{"r0", "r1", "r2"}},
			{func() { s.startReplicas(1, table.register); s.replicas[0].stop() }, []string{"r1", "r2", "r3"}},
			{func() { s.replicas[1].disconnected.Store(true) }, []string{"r2", "r3"}},
			{s.replicas[2].kill, []string{"r3"}},
		} {
			step.event()
			time.Sleep(time.Minute)
			table.wantSpread(step.replicas...)
		}
		if status := s.status("sync/check"); status.Counts.Failed > 0 {
			t.Errorf("the check has failed without cause: %s", status.LastFailure.Error)
		}
	})
}

func TestTenantWorkers_AFailureReachesTheStatusAndSparesTheOthers(t *testing.T) {
	fail := func() error { return errors.New("wrong password") }
	for name, c := range map[string]struct {
		tenant     string
		fault      func() error
		what, logs string
	}{
		"error": {"tenant-7", fail, "the worker of tenant-7", "wrong password"},
		"panic": {"tenant-7", func() error { panic("nil map") }, "the worker of tenant-7", "panic: nil map"},
		"list":  {"", fail, "the list of tenants", "wrong password"},
	} {
		t.Run(name, func(t *testing.T) {
			withTenants(t, func(t *testing.T, s *service, table *tenantTable) {
				table.locked(func() {
					clear(table.starts)
					table.faults = map[string]func() error{c.tenant: c.fault}
				})
				time.Sleep(2 * time.Minute)
				for range 30 {
					time.Sleep(7 * time.Second)
					status := s.status("sync/check")
					if len(status.Problems) == 0 || !strings.Contains(status.LastFailure.Error, c.what+" has failed; see the log of r") {
						t.Fatalf("the check has the problems %q and the failure %+v", status.Problems, status.LastFailure)
					}
				}
				s.wantLog(c.logs)
				table.locked(func() { table.faults = nil })
				time.Sleep(8 * time.Minute) // a loop has recovered after 4 minutes without a failure
				table.wantSpread("r0", "r1", "r2")
				if problems := s.status("sync/check").Problems; len(problems) > 0 {
					t.Errorf("the problems %q outlast their cause", problems)
				}
				table.locked(func() {
					if delete(table.starts, c.tenant); len(table.starts) > 0 {
						t.Errorf("these healthy workers were restarted: %v", table.starts)
					}
				})
			})
		})
	}
}
