package programs

import (
	"context"
	"log/slog"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/lease"
)

const (
	jobName = "job"
	// standbyPause is short, so that a standby starts as soon as the store allows it, and any overlap shows.
	standbyPause = 250 * time.Millisecond
	// releaseLimit is how long SingletonStore.Release tries if its context has no deadline.
	releaseLimit = 10 * time.Second
)

var quiet = slog.New(slog.DiscardHandler)

// replica is what one instance of a service gives its loop.
type replica struct {
	store lease.CommonStore
	owner string
	ttl   time.Duration
	begin func(token uint64) (end func()) // starts the job in the background
}

// loop competes for the job until ctx ends. ctx is the service's context, which has no deadline.
type loop func(ctx context.Context, r replica)

var loops = map[string]loop{
	"Tracon":                 traconLoop(lease.SingletonStore.Renew),
	"Tracon with TryAcquire": traconLoop(lease.SingletonStore.TryAcquire),
	"botmesh":                botmeshLoop,
	"Run":                    runLoop,
	"Lock":                   lockLoop,
}

// traconLoop uses Tracon's interface. It calls extend three times per TTL, and drops the job on false.
func traconLoop(extend func(lease.SingletonStore, context.Context, string, string, time.Duration) (bool, error)) loop {
	return func(ctx context.Context, r replica) {
		leases := lease.NewSingleton(r.store)
		defer leases.Release(context.WithoutCancel(ctx), jobName, r.owner)
		for ; ctx.Err() == nil; wait.Sleep(ctx, standbyPause) {
			held, _ := leases.TryAcquire(ctx, jobName, r.owner, r.ttl)
			if !held {
				continue
			}
			end := r.begin(0)
			for held {
				wait.Sleep(ctx, r.ttl/3)
				held, _ = extend(leases, ctx, jobName, r.owner, r.ttl)
			}
			end()
		}
	}
}

// botmeshLoop uses the three calls of botmesh's interface, which identify a grant by its key, owner and token. The
// store's calls may block until their context ends, so the loop gives each a deadline.
func botmeshLoop(ctx context.Context, r replica) {
	held := lease.Grant{Name: jobName, Owner: r.owner}
	for ; ctx.Err() == nil; wait.Sleep(ctx, standbyPause) {
		call, cancel := context.WithTimeout(ctx, r.ttl/3)
		g, err := r.store.Acquire(call, jobName, r.owner, r.ttl)
		cancel()
		if err != nil {
			continue
		}
		held.Token = g.Token
		end := r.begin(g.Token)
		for err == nil {
			wait.Sleep(ctx, r.ttl/3)
			call, cancel := context.WithTimeout(ctx, g.Remaining())
			g, err = r.store.Renew(call, held, r.ttl)
			cancel()
		}
		end()
	}
	if held.Token != 0 {
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
		defer cancel()
		_ = r.store.Release(call, held) // after a failure, the lease expires
	}
}

// runLoop leaves the calls to lease.Run.
func runLoop(ctx context.Context, r replica) {
	job := lease.Job{Name: jobName, Owner: r.owner, TTL: r.ttl, Poll: standbyPause, Logger: quiet}
	for ; ctx.Err() == nil; wait.Sleep(ctx, standbyPause) {
		_ = lease.Run(ctx, r.store, job, func(ctx context.Context, g lease.Grant) error {
			defer r.begin(g.Token)()
			<-ctx.Done()
			return nil
		})
	}
}

// lockLoop locks in one call and unlocks in another. As tusd does, it cancels the context of Lock once that has
// returned, which must not release the lease.
func lockLoop(ctx context.Context, r replica) {
	job := lease.Job{Name: jobName, Owner: r.owner, TTL: r.ttl, Poll: standbyPause, Logger: quiet}
	for ; ctx.Err() == nil; wait.Sleep(ctx, standbyPause) {
		waiting, cancel := context.WithCancel(ctx)
		h, err := lease.Lock(waiting, r.store, job)
		cancel()
		if err != nil {
			continue
		}
		end := r.begin(h.Grant().Token)
		select {
		case <-h.Context().Done():
		case <-ctx.Done():
		}
		end()
		_ = h.Unlock() // after a loss, the loop competes again
	}
}
