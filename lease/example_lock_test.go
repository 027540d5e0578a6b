package lease_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// A request handler locks an order while it is paid. The handler waits up to 2 s for the lock, and has 5 s in all.
func Example() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()

	// A client can repeat its request, so pay must be safe to repeat.
	var paid sync.Map // stands for your database
	pay := func(_ context.Context, id string, _ lease.Grant) error {
		if _, done := paid.Load(id); done {
			return nil
		}
		// The payment provider charges once for each key, even if we crash here.
		fmt.Println("charging with the idempotency key", "orders/pay/"+id)
		paid.Store(id, true)
		return nil
	}

	handlePay := func(w http.ResponseWriter, req *http.Request) {
		number, err := strconv.ParseUint(req.PathValue("id"), 10, 63)
		if err != nil {
			http.Error(w, "invalid order ID", http.StatusBadRequest)
			return
		}
		id := strconv.FormatUint(number, 10) // 7 and 007 must take the same lock
		deadline := time.Now().Add(5 * time.Second)
		job := lease.Job{Name: "orders/pay/" + id, MaxWait: 2 * time.Second}
		h, err := lease.Lock(req.Context(), store, job)
		switch {
		case errors.Is(err, lease.ErrHeld):
			http.Error(w, "the order is busy", http.StatusConflict)
			return
		case err != nil:
			http.Error(w, "cannot lock the order", http.StatusServiceUnavailable)
			return
		}
		defer h.Unlock()
		ctx, cancel := context.WithDeadline(h.Context(), deadline)
		defer cancel()
		if err := pay(ctx, id, h.Grant()); err != nil {
			http.Error(w, "the payment is not confirmed", http.StatusInternalServerError)
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders/{id}/pay", handlePay)

	for _, path := range []string{"/orders/7/pay", "/orders/007/pay"} {
		response := httptest.NewRecorder()
		mux.ServeHTTP(response, httptest.NewRequest("POST", path, nil))
		fmt.Println(path, response.Code)
	}
	// Output:
	// charging with the idempotency key orders/pay/7
	// /orders/7/pay 200
	// /orders/007/pay 200
}

// Lock one order. A second caller is refused until the first unlocks it.
func ExampleLock() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	ctx := context.Background()

	job := lease.Job{Name: "orders/pay/42", MaxWait: 2 * time.Second}
	h, err := lease.Lock(ctx, store, job)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Unlock()

	// Work under h.Context(), which ends if the lease is lost.
	fmt.Println("holding", h.Grant().Name, "with token", h.Grant().Token)

	_, err = lease.Lock(ctx, store, lease.Job{Name: "orders/pay/42", NoWait: true})
	fmt.Println("a second caller is refused:", errors.Is(err, lease.ErrHeld))
	// Output:
	// holding orders/pay/42 with token 1
	// a second caller is refused: true
}

// Slots turns a lock into a semaphore. Of six callers, at most three import at a time.
func ExampleJob_slots() {
	store := memstore.New() // or a node, a client or the SQL store
	defer store.Close()
	ctx := context.Background()

	// Three callers take the permits and keep working.
	job := lease.Job{Name: "orders/import", Slots: 3, MaxWait: 10 * time.Second}
	working, finish := make(chan string), make(chan struct{})
	load := func(ctx context.Context, g lease.Grant) error {
		working <- g.Name
		select {
		case <-finish:
			return nil
		case <-ctx.Done(): // the permit is lost
			return ctx.Err()
		}
	}
	var callers sync.WaitGroup
	for range 3 {
		callers.Go(func() {
			if err := lease.Run(ctx, store, job, load); err != nil {
				log.Fatal(err)
			}
		})
	}
	permits := []string{<-working, <-working, <-working}
	slices.Sort(permits)
	fmt.Println(permits)

	fourth := lease.Job{Name: "orders/import", Slots: 3, NoWait: true}
	err := lease.Run(ctx, store, fourth, load)
	fmt.Println("a fourth caller is refused:", errors.Is(err, lease.ErrHeld))
	close(finish)
	callers.Wait()
	// Output:
	// [orders/import/slot/1 orders/import/slot/2 orders/import/slot/3]
	// a fourth caller is refused: true
}
