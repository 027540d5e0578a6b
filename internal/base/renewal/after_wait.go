package renewal

import (
	"context"
	"time"
)

// afterWaitTimeout limits the renewal of AfterWait.
const afterWaitTimeout = time.Second

// AfterWait calls acquire, which may wait in a queue, and renews the grant if a long wait has cost a quarter of ttl.
//
// The store measures the wait on its slowest clock and the holder on its fastest, so the drift and the slew of the whole
// wait count against the grant, even on one machine. While chrony slews a clock, twelve TTLs of waiting would use it up.
// If the renewal fails, the short grant is still valid, and AfterWait returns it.
func AfterWait[G interface{ Remaining() time.Duration }](
	ctx context.Context, ttl time.Duration, renew func(context.Context, G, time.Duration) (G, error), acquire func() (G, error),
) (G, error) {
	began := time.Now()
	g, err := acquire()
	if err != nil || time.Since(began) < 2*ttl || g.Remaining() > ttl-ttl/4 {
		return g, err
	}
	ctx, cancel := context.WithTimeout(ctx, min(ttl/10, afterWaitTimeout))
	defer cancel()
	renewed, err := renew(ctx, g, ttl)
	if err != nil {
		return g, nil
	}
	return renewed, nil
}
