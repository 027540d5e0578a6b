package main

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	exporter "github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/memstore"
)

// A shutdown ends the run between an invoice and its checkpoint. The service then stays down for two more nights.
// Each night's period starts where the one before it ends, five minutes before a scheduled time.
func TestInvoices_AreWrittenOnceThroughAShutdownAndAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		var written int64
		periodEnds := []string{"1999-12-30T23:56:00Z", "1999-12-31T23:56:00Z", "2000-01-01T23:56:00Z", "2000-01-02T23:56:00Z"}
		for range 2 {
			ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
			checkInvoice := func(_ []string, a slog.Attr) slog.Attr {
				if end := slices.Index([]string{"since", "before"}, a.Key); end >= 0 && !t.Failed() {
					if want := periodEnds[int(written/invoicesPerNight)+end]; a.Value.String() != want {
						t.Errorf("invoice %d has %v, want %s", written+1, a, want)
					}
				}
				if a.Key != "number" {
					return a
				}
				if want := written%invoicesPerNight + 1; a.Value.Int64() != want && !t.Failed() {
					t.Errorf("wrote invoice %v, want %d", a.Value, want)
				}
				written++
				if written == invoicesPerNight/2 {
					stop()
					time.Sleep(shutdownTimeout + time.Millisecond)
				}
				return a
			}
			w := &worker{
				log: slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: checkInvoice})), metrics: exporter.NewJobs(),
				interval: time.Hour, webhooks: "v1", invoiceSchedule: "1 0 * * *",
			}
			if err := w.newRunner(store).Run(ctx); err != nil {
				t.Error(err)
			}
			stop()
			time.Sleep(48 * time.Hour)
		}
		if written != 3*invoicesPerNight {
			t.Errorf("%d invoices in three nights, want %d", written, 3*invoicesPerNight)
		}
	})
}
