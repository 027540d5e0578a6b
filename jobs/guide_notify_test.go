package jobs_test

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// This file has the recipe "Notify once" of docs/guides/recipes.md.

func notifyOnce(r *jobs.Runner, probe func(context.Context) string, notify func(context.Context, string) error) {
	r.Cron("monitor/shop", "@every 1m", func(ctx context.Context, run *jobs.Run) error {
		state, notified := probe(ctx), run.LastCheckpoint() // "up" or "down"
		if state == string(notified) {
			return nil
		}
		// Saving the old value fails if this replica is cut off from the store.
		if err := run.Checkpoint(ctx, notified); err != nil {
			return err
		}
		if err := notify(ctx, state); err != nil {
			return err
		}
		return run.Checkpoint(context.WithoutCancel(ctx), []byte(state))
	}, jobs.Options{TriggerWhenNew: true})
}

// The shop goes down before the run at 00:05, which probes for 2 s and then sends for 2 s.
func TestNotifyOnce_RepeatsOnlyASendThatAFaultInterrupts(t *testing.T) {
	const duringProbe, duringSend = 5*time.Minute + 1500*time.Millisecond, 5*time.Minute + 3500*time.Millisecond
	cutOff := func(r *replica) { r.disconnected.Store(true) }
	for name, c := range map[string]struct {
		at    time.Duration
		fault func(*replica)
		want  []string
	}{
		"cut off during the probe": {duringProbe, cutOff, []string{"up", "down"}},
		"crash during the probe":   {duringProbe, (*replica).kill, []string{"up", "down"}},
		"stop during the probe":    {duringProbe, (*replica).stop, []string{"up", "down"}},
		"stop during the send":     {duringSend, (*replica).stop, []string{"up", "down"}},
		"cut off during the send":  {duringSend, cutOff, []string{"up", "down", "down"}},
		"crash during the send":    {duringSend, (*replica).kill, []string{"up", "down", "down"}},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				began := time.Now()
				probe := func(ctx context.Context) string {
					if !sleep(ctx, 2*time.Second) || time.Since(began) > 5*time.Minute {
						return "down"
					}
					return "up"
				}
				notify := func(_ context.Context, state string) error {
					s.recordEvent("%s", state)
					time.Sleep(2 * time.Second)
					return nil
				}
				s.startReplicas(3, func(r *jobs.Runner, _ string) { notifyOnce(r, probe, notify) })
				sleepUntil(c.at)
				c.fault(s.holder("monitor/shop"))
				sleepUntil(10 * time.Minute)
				s.wantEvents(c.want...)
			})
		})
	}
}
