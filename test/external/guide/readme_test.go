package guide

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

// Three replicas register the README's cron job, and send one report each night.
func TestReadmeCron_RunsOnceANight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 48*time.Hour)
		defer cancel()
		var mu sync.Mutex
		var sent []string
		sendReport := func(context.Context, *jobs.Run) error {
			mu.Lock()
			defer mu.Unlock()
			sent = append(sent, time.Now().UTC().Format("Jan 2 15:04"))
			return nil
		}
		var replicas sync.WaitGroup
		for range 3 {
			r := jobs.New(store, jobs.Config{})
			// Every night at 02:30 UTC.
			r.Cron("orders/report", "30 2 * * *", sendReport, jobs.Options{Restartable: true})
			replicas.Go(func() {
				if err := r.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
		if want := []string{"Jan 1 02:30", "Jan 2 02:30"}; !slices.Equal(sent, want) {
			t.Errorf("sent the report at %q, want %q", sent, want)
		}
	})
}
