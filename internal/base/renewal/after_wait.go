package renewal

import (
	"context"
	"sync"
	"time"
)

// afterWaitTimeout limits the renewal of AfterWait.
const afterWaitTimeout = time.Second

// AfterWait calls acquire, which may wait in a queue, and renews the grant if a long wait has cost a quarter of ttl.
//
// The store measures the wait on its slowest clock and the holder on its fastest, so the drift and the slew of the whole
// wait count against the grant, even on one machine. While chrony slews a clock, twelve TTLs of waiting would use it up.
// If the renewal fails, the short grant is still valid, and AfterWait returns it.
func AfterWait[G grant](
	ctx context.Context, ttl time.Duration, renew func(context.Context, G, time.Duration) (G, error), acquire func() (G, error),
) (G, error) {
	began := time.Now()
	g, err := acquire()
	if err == nil && isShort(g, ttl, began) {
		g = tryRenew(ctx, g, ttl, renew)
	}
	return g, err
}

// AfterWaitAll is [AfterWait] for a call that returns several grants with the same deadline.
func AfterWaitAll[G grant](
	ctx context.Context, ttl time.Duration, renew func(context.Context, G, time.Duration) (G, error), acquire func() ([]G, error),
) ([]G, error) {
	began := time.Now()
	grants, err := acquire()
	if err == nil && isShort(grants[0], ttl, began) {
		var renewals sync.WaitGroup
		for i, g := range grants {
			renewals.Go(func() { grants[i] = tryRenew(ctx, g, ttl, renew) })
		}
		renewals.Wait()
	}
	return grants, err
}

type grant interface{ Remaining() time.Duration }

func isShort[G grant](g G, ttl time.Duration, waitBegan time.Time) bool {
	return time.Since(waitBegan) >= 2*ttl && g.Remaining() <= ttl-ttl/4
}

func tryRenew[G grant](ctx context.Context, g G, ttl time.Duration, renew func(context.Context, G, time.Duration) (G, error)) G {
	ctx, cancel := context.WithTimeout(ctx, min(ttl/10, afterWaitTimeout))
	defer cancel()
	if renewed, err := renew(ctx, g, ttl); err == nil {
		return renewed
	}
	return g
}
