package client_test

import (
	"context"
	"strings"
	"testing"
	"time"
)

// An idle client makes one call at a time, each at the moment when its deadline passes.
func TestClient_PassedDeadlineIsNoOverload(t *testing.T) {
	withNetwork(t, func(t *testNetwork) {
		store := newStore(t)
		a, b := startMemberOn(t, t.listen("a"), store), startMemberOn(t, t.listen("b"), store)
		c := t.client("client", a.addr, b.addr)
		const calls = 200
		wrong, example := 0, error(nil)
		for range calls {
			ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
			time.Sleep(50 * time.Millisecond)
			if _, err := c.Acquire(ctx, "x", "me", time.Minute); err != nil && strings.Contains(err.Error(), "too many calls") {
				wrong, example = wrong+1, err
			}
			cancel()
		}
		if wrong > 0 {
			t.Errorf("%d of %d calls blame an overload: %v", wrong, calls, example)
		}
	})
}
