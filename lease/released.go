package lease

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Pauses between two watches of one waiter, which grow while there is none to be had.
const (
	soonWatch = 300 * time.Millisecond
	lastWatch = 10 * time.Second
)

// released gives hint a value when one of names may have become free, as far as s tells that.
// All names begin with prefix, and few others do: it takes one watch, of which a store may have
// few. The caller has to call stop.
func released(s Store, hint chan struct{}, prefix string, names ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	switch s := s.(type) {
	case Watcher:
		work.Go(func() {
			for pause := soonWatch; ctx.Err() == nil; pause = min(2*pause, lastWatch) {
				_ = s.Watch(ctx, prefix, 0, func(e Event) error {
					switch e.Kind {
					case EventReleased, EventExpired, EventBroken:
						if slices.Contains(names, e.Record.Name) {
							stir(hint)
						}
					case EventSynced: // before this nobody told
						pause = soonWatch
						stir(hint)
					}
					return nil
				})
				sleep(ctx, pause/2+rand.N(pause/2))
			}
		})
	case Notifier:
		for _, name := range names {
			one, leave := s.Released(name)
			work.Go(func() {
				defer leave()
				for {
					select {
					case <-one:
						stir(hint)
					case <-ctx.Done():
						return
					}
				}
			})
		}
	}
	return func() {
		cancel()
		work.Wait()
	}
}
