package lease_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// With Job.UntilSuccess, the backoff after one failed run must not make later slots be missed. The failed slot must
// also not be repeated once a later slot is due.
func TestRunSchedule_OneFailureCostsNoLaterSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 2 * time.Second
		store := memstore.New()
		defer store.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*period+period/2)
		defer cancel()
		start := time.Now()
		var succeeded []time.Duration
		failed := false
		job := lease.Job{Name: "sync", UntilSuccess: true, Logger: slog.New(slog.DiscardHandler)}
		err := lease.RunSchedule(ctx, store, job, lease.Every(period), func(_ context.Context, slot time.Time, _ lease.Grant) error {
			if late := time.Since(slot); late >= period {
				t.Errorf("slot %v starts %v late, when later slots are due", slot.Sub(start), late)
			}
			if !failed {
				failed = true
				return errors.New("one transient failure")
			}
			succeeded = append(succeeded, slot.Sub(start))
			return nil
		})
		if err != nil || len(succeeded) < 9 {
			t.Errorf("only the slots %v of 10 succeeded after one failure (%v)", succeeded, err)
		}
	})
}
