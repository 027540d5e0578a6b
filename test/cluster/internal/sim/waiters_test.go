package sim

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// G6: a blocking acquire times out while its grant is still waiting to be written, behind the expiry of the previous
// grant. The node still sees the previous holder, but grants the name to the waiter afterwards. So the error must be
// "outcome unknown".
func TestAcquireWait_TimesOutWhileGrantIsWritten(t *testing.T) {
	runScript(t, 1, func(t *testing.T, w *world) {
		a := w.machines["a"]
		node := w.processOf(a).node()
		c, err := client.Open(client.Config{Addrs: []string{a.addr}, Dial: w.processOf(a).net.Dial, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := node.Acquire(t.Context(), "x", "holder", time.Second); err != nil {
			t.Fatal(err)
		}
		a.disk.setFault(func(writeKind) (time.Duration, error) { return 2 * time.Second, nil })
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := c.AcquireWait(ctx, "x", "waiter", time.Second); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("%v, want an unknown outcome", err)
		}
		time.Sleep(2 * time.Second)
		if r, err := node.Get(t.Context(), "x"); err != nil || r.Owner != "waiter" {
			t.Errorf("afterwards %+v, %v, want the grant of the waiter", r, err)
		}
	})
}
