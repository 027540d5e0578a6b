package lease

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// Bounds of the delay before a waiter restarts its watch. The delay grows while watches fail.
const (
	minRewatchDelay = 300 * time.Millisecond
	maxRewatchDelay = 10 * time.Second
)

// notifyOnRelease signals hint when one of the named leases may have become free. It has no effect unless s is a
// Watcher or a Notifier. The caller must call stop.
//
// All names share one watch of prefix, because a store may limit the number of watches. They must therefore start with
// prefix, and prefix should match few other leases.
func notifyOnRelease(s Store, hint chan struct{}, prefix string, names ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	switch s := s.(type) {
	case Watcher:
		wg.Go(func() {
			for pause := minRewatchDelay; ctx.Err() == nil; pause = min(2*pause, maxRewatchDelay) {
				_ = s.Watch(ctx, prefix, 0, func(e Event) error {
					switch e.Kind {
					case EventReleased, EventExpired, EventBroken:
						if slices.Contains(names, e.Record.Name) {
							wait.Wake(hint)
						}
					case EventSynced: // a lease may have been released before the watch started
						pause = minRewatchDelay
						wait.Wake(hint)
					}
					return nil
				})
				wait.Sleep(ctx, pause/2+rand.N(pause/2))
			}
		})
	case Notifier:
		for _, name := range names {
			freed, unsubscribe := s.Released(name)
			wg.Go(func() {
				defer unsubscribe()
				for {
					select {
					case <-freed:
						wait.Wake(hint)
					case <-ctx.Done():
						return
					}
				}
			})
		}
	}
	return func() {
		cancel()
		wg.Wait()
	}
}
