package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// handlePay locks the order, so that two requests cannot pay it at once.
func (s *service) handlePay(w http.ResponseWriter, req *http.Request) {
	number, err := strconv.ParseUint(req.PathValue("id"), 10, 63)
	if err != nil {
		http.Error(w, "invalid order ID", http.StatusBadRequest)
		return
	}
	id := strconv.FormatUint(number, 10) // 7 and 007 must take the same lock
	deadline := time.Now().Add(5 * time.Second)
	job := lease.Job{Name: "billing/pay/" + id, MaxWait: 2 * time.Second}
	h, err := lease.Lock(req.Context(), s.store, job)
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
	switch err := s.pay(ctx, id); {
	case errors.Is(err, sql.ErrNoRows):
		http.Error(w, "no such order", http.StatusNotFound)
	case err != nil:
		log.Printf("pay order %s: %v", id, err)
		http.Error(w, "the payment is not confirmed", http.StatusInternalServerError)
	}
}

// pay charges the card, unless the order is already paid. An order that is tried and not paid may
// have been charged, so ask the provider about it before the provider forgets its key.
//
// Neither UPDATE does harm if a former holder sends it late. A write that could overwrite newer
// data needs a fence.
func (s *service) pay(ctx context.Context, id string) error {
	var paid bool
	row := s.db.QueryRowContext(ctx, "SELECT paid FROM orders WHERE id = $1", id)
	if err := row.Scan(&paid); err != nil || paid {
		return err
	}
	_, err := s.db.ExecContext(ctx, "UPDATE orders SET tried = true WHERE id = $1", id)
	if err != nil {
		return err
	}
	if err := charge(ctx, id); err != nil {
		return err
	}
	// The card is charged, so neither the deadline nor a lost lease may stop this.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 8*time.Second)
	defer cancel()
	_, err = s.db.ExecContext(ctx, "UPDATE orders SET paid = true WHERE id = $1", id)
	return err
}

// charge stands for the call to your payment provider.
func charge(ctx context.Context, id string) error {
	req, err := http.NewRequestWithContext(ctx, "POST", os.Getenv("PAYMENTS_URL"), nil)
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", "order-"+id) // the same in every attempt
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("charge the card: %s", resp.Status)
	}
	return nil
}
