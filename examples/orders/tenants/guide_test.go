package main

// These tests check what docs/guides/billing.md says about the orders that each of its two recipes bills.

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// billAroundADismissedNight runs acme's nightly job until the morning of January 3, with the night of January 2 dismissed.
// There is an order for each hour since December 30.
func (s *shop) billAroundADismissedNight(serve release) {
	s.t.Helper()
	s.setTenant("acme", nightly, true)
	s.addOrders("acme", -2*day, 2*day+3*time.Hour)
	s.start(1, serve)
	sleepUntil(4 * time.Hour)

	ctx := s.t.Context()
	check(s.t, jobs.Pause(ctx, s.store, acmeJob, 0))
	sleepUntil(day + 4*time.Hour)
	dismissed, err := jobs.DismissRange(ctx, s.store, acmeJob, time.Time{}, time.Now())
	if err != nil || dismissed != 1 {
		s.t.Fatalf("dismissed %d times with the error %v, want 1 and none", dismissed, err)
	}
	check(s.t, jobs.Resume(ctx, s.store, acmeJob))
	sleepUntil(2*day + 4*time.Hour)
}

func TestGuide_TheSingleJobNeedsABackfillForOlderAndDismissedOrders(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.billAroundADismissedNight(serveInvoices)
		s.wantInvoices("acme Jan 1 02:55 24", "acme Jan 3 02:55 24")

		s.backfill(-2 * day)
		time.Sleep(time.Hour)
		s.wantBilledOnce(99)
	})
}

func TestGuide_ATenantsJobBillsOlderAndDismissedOrdersByItself(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.billAroundADismissedNight(serveTenants)
		s.wantInvoices("acme Jan 1 02:55 51", "acme Jan 3 02:55 48")
		s.wantBilledOnce(99)
	})
}
