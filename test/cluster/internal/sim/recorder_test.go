package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/lease"
)

// G3: what a crashed holder has sent may still be running, so the oracle must notice if its grant ends before its TTL.
func TestRecorder_ShowsTheEarlyEndOfACrashedJobsGrant(t *testing.T) {
	for _, endsEarly := range []bool{false, true} {
		var ops []oracle.Operation
		runScript(t, 3, func(t *testing.T, w *world) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			var victim, survivor *holder
			w.step(func() {
				victim, survivor = w.newHolder(w.machines["a"].process, "victim"), w.newHolder(w.machines["b"].process, "survivor")
			})
			w.goroutines.Go(func() { victim.holdSteadily("job") })
			time.Sleep(time.Second)
			held, err := survivor.store().Get(ctx, "job")
			if err != nil {
				t.Fatal(err)
			}
			w.mu.Lock()
			w.stop(w.machines["a"], true)
			w.mu.Unlock()
			time.Sleep(time.Second)
			if endsEarly { // past the recorder, as a faulty node would
				err = survivor.process.node().Release(ctx, lease.Grant{Name: held.Name, Owner: held.Owner, Token: held.Token})
			}
			if err == nil {
				_, err = survivor.store().AcquireWait(ctx, "job", survivor.ownerName, time.Second)
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(steadyTTL) // the dead process's calls have returned by then
			w.resultsMu.Lock()
			defer w.resultsMu.Unlock()
			ops = w.ops
		})
		if err := oracle.CheckHistory(ops, historyCheckLimit); (err != nil) != endsEarly {
			t.Errorf("the grant ends early: %t; the oracle reports: %v", endsEarly, err)
		}
	}
}
