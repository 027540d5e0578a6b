package sqltest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Every store meets the contract of lease.SingletonStore. The test is in this module because it needs the SQL drivers.
func TestSingleton_Contract(t *testing.T) {
	skipIfShort(t)
	openNode := func(t *testing.T) *raftlease.Node {
		node, err := raftlease.Open(raftlease.Config{Dir: t.TempDir(), Listen: loopback.Addr(t), Cluster: raftlease.Alone()})
		must(t, err)
		t.Cleanup(func() { must(t, node.Close()) })
		must(t, node.Ready(bg))
		return node
	}
	t.Run("node", func(t *testing.T) { checkSingletonContract(t, openNode(t)) })
	t.Run("client", func(t *testing.T) {
		c, err := client.Dial(openNode(t).Addr())
		must(t, err)
		defer c.Close()
		checkSingletonContract(t, c)
	})
	t.Run("memory", func(t *testing.T) { checkSingletonContract(t, memstore.New()) })
	forEachDatabase(t, func(t *testing.T, d database) { checkSingletonContract(t, d.newStore(t)) })
}

func checkSingletonContract(t *testing.T, store lease.CommonStore) {
	// Every call uses a new SingletonStore, as a restarted process would.
	s := func() lease.SingletonStore { return lease.NewSingleton(store) }
	expect := func(want bool, what string) func(bool, error) {
		return func(got bool, err error) {
			t.Helper()
			if got != want || err != nil {
				t.Errorf("%s: %t, error %v, want %t", what, got, err, want)
			}
		}
	}
	if got := s().Guarantee(); got != store.Guarantee() {
		t.Errorf("guarantee %v, want %v", got, store.Guarantee())
	}

	expect(false, "renew an unknown lease")(s().Renew(bg, "job", "a", time.Hour))
	must(t, s().Release(bg, "job", "a"))
	expect(true, "acquire a free lease")(s().TryAcquire(bg, "job", "a", time.Hour))
	expect(true, "acquire it again")(s().TryAcquire(bg, "job", "a", time.Hour))
	expect(false, "acquire by another owner")(s().TryAcquire(bg, "job", "b", time.Hour))
	expect(false, "renew by another owner")(s().Renew(bg, "job", "b", time.Hour))
	must(t, s().Release(bg, "job", "b"))
	expect(true, "renew for less, by a fraction of a millisecond too")(s().Renew(bg, "job", "a", time.Minute+time.Microsecond))
	if r, err := store.Get(bg, "job"); err != nil || r.Remaining < 30*time.Minute {
		t.Errorf("after a shorter renewal: %+v, error %v, want that most of the hour remains", r, err)
	}
	must(t, s().Release(bg, "job", "a"))
	expect(false, "renew after release")(s().Renew(bg, "job", "a", time.Hour))

	// An expired lease passes to another owner. Under load it may expire before TryAcquire returns, which then reports
	// false.
	began := time.Now()
	_, err := s().TryAcquire(bg, "job", "b", time.Second)
	must(t, err)
	eventually(t, "the expiry", func() bool {
		ok, err := s().TryAcquire(bg, "job", "a", time.Hour)
		must(t, err)
		return ok
	})
	if took := time.Since(began); took < time.Second {
		t.Errorf("a lease of 1s moved on after %v", took)
	}
	expect(false, "renew after the lease moved on")(s().Renew(bg, "job", "b", time.Hour))
	must(t, s().Release(bg, "job", "b"))
	expect(true, "renew by the new owner")(s().Renew(bg, "job", "a", time.Hour))

	var winners atomic.Int32
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if ok, err := s().TryAcquire(bg, "contended", fmt.Sprint("owner ", i), time.Hour); err != nil {
				t.Error(err)
			} else if ok {
				winners.Add(1)
			}
		})
	}
	all.Wait()
	if n := winners.Load(); n != 1 {
		t.Errorf("%d owners acquired one lease", n)
	}

	if ok, err := s().TryAcquire(bg, "job", "a", 1000*time.Hour); ok || !errors.Is(err, lease.ErrInvalid) {
		t.Errorf("a duration above the store's limit: %t, error %v, want lease.ErrInvalid", ok, err)
	}
	must(t, store.Close())
	if ok, err := s().Renew(bg, "job", "a", time.Hour); ok || !errors.Is(err, lease.ErrClosed) {
		t.Errorf("a closed store: %t, error %v, want lease.ErrClosed", ok, err)
	}
}
