package platform

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/jobs"
)

// stopCase is a job, and its totals after its replica has stopped during its first run.
type stopCase struct {
	register func(*jobs.Runner, func(context.Context, *jobs.Run) error)
	needs    time.Duration // after the signal
	want     jobs.Counts
}

func registerCron(r *jobs.Runner, f func(context.Context, *jobs.Run) error) {
	r.Cron("job", "*/2 * * * *", f)
}

var stopCases = map[string]stopCase{
	"short run": {registerCron, 2 * time.Second, jobs.Counts{Succeeded: 1}},
	"long run":  {registerCron, time.Hour, jobs.Counts{Interrupted: 1}},
	"loop":      {func(r *jobs.Runner, f func(context.Context, *jobs.Run) error) { r.Loop("job", f) }, time.Hour, jobs.Counts{Interrupted: 1}},
}

// startRun runs the job of c on the given pods until ctx ends. It returns when the first run has started, with a channel for each
// pod that is closed when its runner has returned.
func (c stopCase) startRun(ctx context.Context, pods []*pod) map[*pod]chan struct{} {
	started, returned := make(chan struct{}, len(pods)), map[*pod]chan struct{}{}
	for _, one := range pods {
		r, done := jobs.New(one.Node, jobs.Config{Logger: slog.New(slog.DiscardHandler)}), make(chan struct{})
		c.register(r, func(ctx context.Context, _ *jobs.Run) error {
			started <- struct{}{}
			wait.Sleep(ctx, time.Second+c.needs)
			return ctx.Err()
		})
		returned[one] = done
		go func() {
			defer close(done)
			_ = r.Run(ctx)
		}()
	}
	<-started
	time.Sleep(time.Second)
	return returned
}

func TestStopAll_RecordsNoCrashWithinTenSeconds(t *testing.T) {
	for name, c := range stopCases {
		for _, withJob := range []int{1, 3} {
			for _, first := range []int{0, 1, 2} {
				// The signal of the first pod comes this long before those of the others. Without a lead, the runners stop before the nodes.
				for _, lead := range []time.Duration{-200 * time.Millisecond, 0, 200 * time.Millisecond} {
					if testing.Short() && first > 0 {
						continue
					}
					t.Run(fmt.Sprintf("%s on %d pods from %d with a lead of %v", name, withJob, first, lead), func(t *testing.T) {
						onPlatform(t, func(t *testing.T, p *platform) {
							voters := p.startVoters(3)
							c.stopAll(p, append(voters[first:], voters[:first]...), withJob, lead)
						})
					})
				}
			}
		}
	}
}

func (c stopCase) stopAll(p *platform, all []*pod, withJob int, lead time.Duration) {
	ctx, stopRunners := context.WithCancel(p.t.Context())
	defer stopRunners()
	returned, began := c.startRun(ctx, all[:withJob]), time.Now()
	var stopping sync.WaitGroup
	for i, one := range all {
		p.dropFromRunning(one)
		stopping.Go(func() {
			if isFirst := i == 0; isFirst == (lead < 0) {
				time.Sleep(lead.Abs())
			}
			if lead == 0 && returned[one] != nil {
				stopRunners()
				<-returned[one]
			}
			one.Close()
		})
	}
	stopping.Wait()
	for _, done := range returned {
		<-done
	}
	took := time.Since(began)
	p.openNodes(all...)
	p.awaitVoters(3)
	status, err := jobs.Get(p.t.Context(), all[0].Node, "job")
	if status.Kind == jobs.KindLoop { // a replica that stops later may have taken it over
		status.Counts.Interrupted = min(status.Counts.Interrupted, 1)
	}
	if err != nil || took >= 10*time.Second || status.Counts != c.want || status.Holder != "" {
		p.t.Errorf("the stop took %v, and left the holder %q and the totals %+v, want %+v; error: %v", took, status.Holder, status.Counts, c.want, err)
	}
}

// In a rollout, the replica with the run is not stopping.
func TestStop_AnIdleReplicaDoesNotWaitForARunThatGoesOn(t *testing.T) {
	onPlatform(t, func(t *testing.T, p *platform) {
		all := p.startVoters(3)
		ctx, stopRunner := context.WithCancel(t.Context())
		returned, began := stopCases["long run"].startRun(ctx, all[:1]), time.Now()
		if p.closePods(all[1]); time.Since(began) > 2*time.Second {
			t.Errorf("the stop took %v", time.Since(began))
		}
		stopRunner()
		<-returned[all[0]]
	})
}
