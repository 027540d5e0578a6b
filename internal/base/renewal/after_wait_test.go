package renewal

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// secondsLeft is a grant that lasts this long.
type secondsLeft int

func (s secondsLeft) Remaining() time.Duration { return time.Duration(s) * time.Second }

func TestAfterWait(t *testing.T) {
	for name, c := range map[string]struct {
		wait          time.Duration
		granted, want secondsLeft
		renewalHangs  bool
	}{
		"a short wait":      {time.Second, 5, 5, false},
		"little is lost":    {time.Hour, 12, 12, false},
		"much is lost":      {time.Hour, 11, 15, false},
		"the renewal hangs": {time.Hour, 11, 11, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			renew := func(ctx context.Context, _ secondsLeft, _ time.Duration) (secondsLeft, error) {
				if c.renewalHangs {
					<-ctx.Done()
				}
				return 15, ctx.Err()
			}
			got, err := AfterWait(t.Context(), 15*time.Second, renew, func() (secondsLeft, error) {
				time.Sleep(c.wait)
				return c.granted, nil
			})
			if got != c.want || err != nil {
				t.Errorf("%s: %d s left, error %v; want %d s", name, got, err, c.want)
			}
		})
	}
}
