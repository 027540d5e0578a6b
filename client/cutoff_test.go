package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/lease/leasetest"
)

// Case 13 (G4): a holder that is cut off from every member stops before its grant can expire.
func TestClient_CutOff(t *testing.T) {
	for _, attempt := range []time.Duration{50 * time.Millisecond, time.Minute} {
		runWithNetwork(t, attempt.String(), func(t *testNetwork) {
			silent := make(chan struct{})
			silence := sync.OnceFunc(func() { close(silent) })
			m := startMemberOn(t, t.listen("a"), newStore(t), func(m *member) {
				m.intercept = func(ctx context.Context, _ string) error {
					select {
					case <-silent:
						<-ctx.Done()
						return ctx.Err()
					default:
						return nil
					}
				}
			})
			c := dial(t, client.Config{AttemptTimeout: attempt, Dial: t.network.Host("client").Dial}, m.addr, t.listen("paused").Addr().String())
			leasetest.CutOff(t, c, func(lease.Grant) { silence() })
		})
	}
}
