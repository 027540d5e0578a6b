package clientgo

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// outageStore is a store that does not respond between the times from and until. During the outage, it still executes
// releases, but drops renewals.
type outageStore struct {
	Store
	from, until  time.Time
	readsRespond bool // Get still responds
}

func (o *outageStore) hangDuringOutage(ctx context.Context) bool {
	if now := time.Now(); now.Before(o.from) || now.After(o.until) {
		return false
	}
	<-ctx.Done()
	return true
}

func (o *outageStore) Get(ctx context.Context, name string) (lease.Record, error) {
	if !o.readsRespond && o.hangDuringOutage(ctx) {
		return lease.Record{}, lease.ErrUnavailable
	}
	return o.Store.Get(ctx, name)
}

func (o *outageStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	if o.hangDuringOutage(ctx) {
		return lease.Grant{}, lease.ErrUnknownOutcome
	}
	return o.Store.Renew(ctx, g, ttl)
}

func (o *outageStore) Release(ctx context.Context, g lease.Grant) error {
	err := o.Store.Release(ctx, g)
	if o.hangDuringOutage(ctx) {
		return lease.ErrUnknownOutcome
	}
	return err
}

// A controller that relies only on client-go's context stops before another owner is granted the lease, and leads
// again after the outage.
func TestLock_Outage(t *testing.T) { // G4
	for name, c := range map[string]struct{ release, reads bool }{
		"no call responds":        {release: true},
		"only reads respond":      {release: true, reads: true},
		"without ReleaseOnCancel": {reads: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := memstore.New()
				defer store.Close()
				failing := &outageStore{store, time.Now().Add(5 * time.Second), time.Now().Add(time.Minute), c.reads}
				var leads atomic.Bool
				config := leaderelection.LeaderElectionConfig{
					Lock: New(failing, "controller", "a"), ReleaseOnCancel: c.release,
					LeaseDuration: leaseDuration, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
					Callbacks: leaderelection.LeaderCallbacks{
						OnStartedLeading: func(ctx context.Context) {
							leads.Store(true)
							<-ctx.Done()
							leads.Store(false)
						},
						OnStoppedLeading: func() {},
					},
				}
				var elector sync.WaitGroup
				defer elector.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				elector.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(time.Second) {
						leaderelection.RunOrDie(ctx, config)
					}
				})
				time.Sleep(time.Second)
				if _, err := store.AcquireWait(ctx, "controller", "b", time.Minute); err != nil {
					t.Fatal(err)
				}
				granted := time.Now()
				for leads.Load() {
					time.Sleep(10 * time.Millisecond)
				}
				if both := time.Since(granted); both > 0 {
					t.Errorf("the controller worked for %v while another owner had the lease", both)
				}
				time.Sleep(2 * time.Minute)
				if !leads.Load() {
					t.Error("the controller does not lead again")
				}
			})
		})
	}
}
