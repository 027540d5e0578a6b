package guide

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// shopRecords are the database and the payment provider that all replicas share.
type shopRecords struct {
	gate *fence.Gate

	mu      sync.Mutex
	tried   map[int]bool         // like a database, it takes an ID as a number
	paid    map[int]bool         // likewise
	keys    map[string]time.Time // when the provider forgets each idempotency key
	charges int
}

func newShopRecords() *shopRecords {
	return &shopRecords{gate: fence.NewGate(fence.NewMemory()), tried: map[int]bool{}, paid: map[int]bool{}, keys: map[string]time.Time{}}
}

func (r *shopRecords) wantOneCharge(t *testing.T) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.charges != 1 || !r.paid[7] {
		t.Errorf("the card was charged %d times, and the paid orders are %v; want one charge, and order 7", r.charges, r.paid)
	}
}

// shop is one replica. A step that has begun ignores its context, as a request does that is already in flight.
type shop struct {
	*shopRecords
	faultAfter string // the name of a step
	fault      func(context.Context) error
}

func (s *shop) step(ctx context.Context, name string, change func()) error {
	time.Sleep(100 * time.Millisecond)
	s.mu.Lock()
	change()
	s.mu.Unlock()
	if name == s.faultAfter {
		return s.fault(ctx)
	}
	return nil
}

func (s *shop) isPaid(ctx context.Context, id string) (paid bool, err error) {
	number, err := strconv.Atoi(id)
	if err != nil {
		return false, err
	}
	err = s.step(ctx, "isPaid", func() { paid = s.paid[number] })
	return paid, err
}

func (s *shop) markTried(ctx context.Context, id string) error {
	number, err := strconv.Atoi(id)
	if err != nil {
		return err
	}
	return s.step(ctx, "markTried", func() { s.tried[number] = true })
}

func (s *shop) charge(ctx context.Context, _, key string) error {
	return s.step(ctx, "charge", func() {
		if time.Now().After(s.keys[key]) {
			s.charges++
			s.keys[key] = time.Now().Add(24 * time.Hour)
		}
	})
}

func (s *shop) markPaid(ctx context.Context, id string, g lease.Grant) error {
	number, err := strconv.Atoi(id)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.gate.Check(ctx, g.Name, g.Token); err != nil {
		return err
	}
	return s.step(ctx, "markPaid", func() { s.paid[number] = true })
}

func TestPayment_TwoSpellingsOfAnOrderChargeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, s := memstore.New(), &shop{shopRecords: newShopRecords()}
		defer store.Close()
		var requests sync.WaitGroup
		for id, want := range map[string]int{"7": 200, "007": 200, "%37": 200, "+7": 400, "7%20": 400, "7.0": 400} {
			requests.Go(func() {
				if status := post(store, id, s.pay); status != want {
					t.Errorf("order %s: got status %d, want %d", id, status, want)
				}
			})
		}
		requests.Wait()
		s.wantOneCharge(t)
	})
}

// A replica fails after each step of a payment, and the client sends its request to another replica.
func TestPayment_ChargesOnceThroughAFault(t *testing.T) {
	for _, step := range []string{"isPaid", "markTried", "charge", "markPaid"} {
		t.Run("after "+step, func(t *testing.T) {
			forEachHolderFault(t, func(t *testing.T, c *faultyCluster) {
				records := newShopRecords()
				failing, healthy := &shop{shopRecords: records, faultAfter: step, fault: c.strike}, &shop{shopRecords: records}
				c.retryAfterFault(func() { post(c.victim, "7", failing.pay) }, func() error {
					if status := post(c.healthy, "7", healthy.pay); status != http.StatusOK {
						return fmt.Errorf("status %d", status)
					}
					return nil
				})
				records.wantOneCharge(t)
			})
		})
	}
}

func TestPayment_ChargesOnceAfterTheProviderForgetsTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, s := memstore.New(), &shop{shopRecords: newShopRecords()}
		defer store.Close()
		for range 2 {
			check(t, lockOrder(t.Context(), store, "7", s.pay))
			time.Sleep(48 * time.Hour)
		}
		s.wantOneCharge(t)
	})
}

// The request's deadline passes during the charge, and the customer does not try again.
func TestPayment_RecordsAChargeThatEndsLate(t *testing.T) {
	for name, c := range map[string]struct {
		response error
		wantPaid bool
	}{
		"no response":   {context.DeadlineExceeded, false},
		"late response": {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := memstore.New()
				defer store.Close()
				s := &shop{shopRecords: newShopRecords(), faultAfter: "charge", fault: func(ctx context.Context) error {
					<-ctx.Done()
					return c.response
				}}
				post(store, "7", s.pay)
				if s.charges != 1 || !s.tried[7] || s.paid[7] != c.wantPaid {
					t.Errorf("%d charges, tried: %t, paid: %t; want 1, true and %t", s.charges, s.tried[7], s.paid[7], c.wantPaid)
				}
			})
		})
	}
}
