package guide

import (
	"context"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func TestStayLeader_SurvivesALostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		testLostLease(t, store)
	})
}

func testLostLease(t *testing.T, store lease.CommonStore) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	terms := 0
	err := stayLeader(ctx, store, "http://a", func(ctx context.Context, g lease.Grant) error {
		terms++
		if terms == 2 {
			stop()
		} else if err := store.Release(ctx, g); err != nil { // the next renewal finds the lease lost
			t.Error(err)
		}
		<-ctx.Done()
		return nil
	})
	if err != nil || terms != 2 {
		t.Errorf("got error %v after %d terms, want a second term", err, terms)
	}
}

// testFindLeader checks that only the address of the present leader is found.
func testFindLeader(t *testing.T, store lease.CommonStore) {
	wantNoLeader := func(when string) {
		t.Helper()
		if url, err := findLeader(t.Context(), store); err == nil {
			t.Errorf("%s: found the leader %q", when, url)
		}
	}
	wantNoLeader("before the first term")
	for _, own := range []string{"http://a", "http://b"} {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		var found string
		check(t, stayLeader(ctx, store, own, func(ctx context.Context, _ lease.Grant) (err error) {
			defer stop()
			found, err = findLeader(ctx, store)
			return err
		}))
		stop()
		if found != own {
			t.Errorf("found the leader %q, want %q", found, own)
		}
		wantNoLeader("after a term")
	}
	check(t, lease.Run(t.Context(), store, lease.Job{Name: "orders/leader", Owner: "web-1"}, func(ctx context.Context, _ lease.Grant) error {
		wantNoLeader("before the successor has stored its address")
		r, err := store.Get(ctx, "orders/leader")
		if !regexp.MustCompile(`^web-1/[A-Z2-7]{8}$`).MatchString(r.Owner) {
			t.Errorf("the owner %q does not have the documented form", r.Owner)
		}
		return err
	}))
}
