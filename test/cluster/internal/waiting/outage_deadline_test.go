package waiting

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// A call returns soon after its deadline, although the cluster has lost its majority and the outcome of the acquire is
// unknown. Its error names the operation once.
func TestDeadline_InAnOutage(t *testing.T) {
	run := func(job lease.Job) func(context.Context, lease.Store) error {
		job.Name, job.Logger = "order", newLogger()
		return func(ctx context.Context, s lease.Store) error {
			return lease.Run(ctx, s, job, func(context.Context, lease.Grant) error { return nil })
		}
	}
	calls := map[string]func(context.Context, lease.Store) error{
		"Run":            run(lease.Job{}),
		"longer MaxWait": run(lease.Job{MaxWait: time.Minute}),
		"permits":        run(lease.Job{Slots: 2}),
		"Lock": func(ctx context.Context, s lease.Store) error {
			_, err := lease.Lock(ctx, s, lease.Job{Name: "order", Logger: newLogger()})
			return err
		},
		"RunAll": func(ctx context.Context, s lease.Store) error {
			return lease.RunAll(ctx, s, lease.Job{Logger: newLogger()}, []string{"a", "b"}, func(context.Context, []lease.Grant) error { return nil })
		},
	}
	for _, kind := range []storeKind{embedded, clients} {
		for name, call := range calls {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					defer time.Sleep(10 * time.Second) // for the release in the background
					var b testbed
					defer b.close()
					store := openAndLoseMajority(t, &b, kind)
					ctx, cancel := context.WithTimeoutCause(t.Context(), 500*time.Millisecond, errors.New("the request timed out"))
					defer cancel()
					began := time.Now()
					err := call(ctx, store)
					if took := time.Since(began); took > 800*time.Millisecond || err == nil || !errors.Is(err, context.Cause(ctx)) {
						t.Fatalf("error %v after %v, want the context's cause within 800ms", err, took)
					}
					if strings.Count(err.Error(), "acquire lease") != 1 {
						t.Errorf("the error must name its operation once: %v", err)
					}
				})
			})
		}
	}
}

// openAndLoseMajority opens b, connects its first store, and closes the two other nodes.
func openAndLoseMajority(t *testing.T, b *testbed, kind storeKind) lease.Store {
	t.Helper()
	err := b.open(t.Context(), Scenario{store: kind, delay: time.Millisecond}, newLogger())
	if err == nil {
		_, err = b.stores[0].(lease.MultiStore).AcquireAll(t.Context(), []string{"warm", "up"}, "owner", time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	b.opened[1].Close()
	b.opened[2].Close()
	return b.stores[0]
}

// A caller with NoWait takes ErrHeld to mean that another one does the work. Its own earlier try must not cause that.
func TestDeadline_NoWaitIsNotRefusedByItsEarlierTry(t *testing.T) {
	withCluster(t, time.Millisecond, time.Millisecond, func(c *distantCluster) {
		store := c.openStore(clientOfLeader)
		setCut := func(cut bool) {
			for _, n := range c.nodes {
				c.setLink(n.ID(), clientHost, memnet.Link{Cut: cut, Delay: func() time.Duration { return time.Millisecond }})
			}
		}
		time.AfterFunc(1500*time.Microsecond, func() { setCut(true) }) // after the request has arrived
		time.AfterFunc(900*time.Millisecond, func() { setCut(false) })
		try := func() error {
			ctx, cancel := context.WithTimeout(c.Context(), 500*time.Millisecond)
			defer cancel()
			return lease.Run(ctx, store, lease.Job{Name: "order", NoWait: true, Logger: newLogger()}, workFor(0))
		}
		if err := try(); !errors.Is(err, lease.ErrUnknownOutcome) {
			c.Errorf("the first try: %v, want ErrUnknownOutcome", err)
		}
		if err := try(); err != nil {
			c.Errorf("the second try: %v", err)
		}
	})
}
