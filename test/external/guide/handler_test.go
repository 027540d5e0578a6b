package guide

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
	"github.com/raftlease/raftlease/transport/secure"
)

// post sends the guide's handler a request without a deadline, and returns the status of the response.
func post(store raftlease.LeaseStore, id string, pay payFunc) int {
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	mountPayments(mux, store, pay)
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/orders/"+id+"/pay", nil))
	return w.Code
}

func payAtOnce(context.Context, string, lease.Grant) error { return nil }

// testLockPerKey checks that Lock and Run exclude each other on one key, and not on another.
func testLockPerKey(t *testing.T, store lease.CommonStore) {
	status := post(store, "1", func(ctx context.Context, id string, g lease.Grant) error {
		err := payOrder(t.Context(), store, id, payAtOnce)
		if held, ok := errors.AsType[*lease.HeldError](err); !ok || held.Token != g.Token {
			t.Errorf("the same order: got %v, want a HeldError with token %d", err, g.Token)
		}
		return lockOrder(t.Context(), store, "2", payAtOnce)
	})
	if status != http.StatusOK {
		t.Errorf("got status %d, want 200", status)
	}
	check(t, payOrder(t.Context(), store, "1", payAtOnce))
	if status := post(store, "1%20", payAtOnce); status != http.StatusBadRequest {
		t.Errorf("an ID with a trailing space: got status %d, want 400", status)
	}
}

func TestHandler_ReportsABusyOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		check(t, payOrder(t.Context(), store, "1", func(ctx context.Context, id string, _ lease.Grant) error {
			if status := post(store, id, payAtOnce); status != http.StatusConflict {
				t.Errorf("got status %d, want 409", status)
			}
			wantError(t, lockOrder(ctx, store, id, payAtOnce), lease.ErrHeld)
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if err := payOrder(short, store, id, payAtOnce); errors.Is(err, lease.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a wait that its context ends: got %v, want only the context's error", err)
			}
			return nil
		}))
	})
}

// A wrong secret matches ErrInvalid, as a bad name does, but it is not the fault of the request.
func TestHandler_DoesNotBlameTheRequestForAWrongSecret(t *testing.T) {
	startCluster(t)
	t.Setenv("RAFTLEASE_SECRET", secure.New())
	store, err := openClient()
	check(t, err)
	defer store.Close()
	wantError(t, lockOrder(t.Context(), store, "1", payAtOnce), lease.ErrInvalid)
	if status := post(store, "1", payAtOnce); status != http.StatusServiceUnavailable {
		t.Errorf("got status %d, want 503", status)
	}
}

func TestHandler_StopsTheWorkAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		began := time.Now()
		status := post(store, "1", func(ctx context.Context, _ string, _ lease.Grant) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if took := time.Since(began); status != http.StatusInternalServerError || took != 5*time.Second {
			t.Errorf("got status %d after %v, want 500 after 5s", status, took)
		}
	})
}
