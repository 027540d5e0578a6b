//go:build linux

package kubernetes

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/jobs"
)

var jobsEnabled = flag.Bool("lab.jobs", false, "run the tests of jobs, which take several minutes")

// invoicesPerRun is the number of invoices in one run of the example's cron job. Each takes a second.
const invoicesPerRun = 60

// TestJobs_SurviveDeployments changes the deployment while the example's cron job runs. The run must succeed in its first attempt, and
// continue from its checkpoint when it moves.
func TestJobs_SurviveDeployments(t *testing.T) {
	if !*jobsEnabled {
		t.Skip("slow: runs only with -lab and -lab.jobs; see .ci/run kubernetes-all")
	}
	for _, c := range []struct {
		name               string
		machines, replicas int
		run                func(s *site, before clusterView)
	}{
		{"Rollout", 3, 3, rollOutDuringARun},
		{"Rollback", 3, 3, rollBackDuringARun},
		{"FailingStartupTask", 3, 3, failStartupTaskDuringARun},
		{"Recreate", 3, 3, stopAllDuringARun(recreate)},
		{"ScaleToZero", 3, 3, stopAllDuringARun(scaleToZeroAndBack)},
		{"DrainTheOnlyMachine", 1, 1, stopAllDuringARun(drainTheOnlyMachine)},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, deployment, c.machines)
			s.apply()
			s.resize(c.replicas)
			s.release("v1")
			c.run(s, s.settle())
		})
	}
}

// release starts the rollout of a release that needs this version of the webhooks, and that writes invoices every three minutes.
func (s *site) release(webhooks string) {
	s.t.Helper()
	args := fmt.Sprintf(`["-webhooks=%s", "-invoices=*/3 * * * *"]`, webhooks)
	s.kubectl("patch", s.workload(), "--patch", `{"spec": {"template": {"spec": {"containers": [{"name": "orders", "args": `+args+`}]}}}}`)
}

// withCluster calls f with a client of the pods that run now.
func (s *site) withCluster(f func(context.Context, *client.Client) error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	c := s.client()
	s.must(errors.Join(f(ctx, c), c.Close()))
}

func (s *site) job(name string) (status jobs.Status) {
	s.t.Helper()
	s.withCluster(func(ctx context.Context, store *client.Client) (err error) {
		status, err = jobs.Get(ctx, store, name)
		return err
	})
	return status
}

// awaitJobState waits until a job is in one of the states.
func (s *site) awaitJobState(name string, states ...string) {
	s.t.Helper()
	s.must(poll(2*waitLimit, func() error {
		if state := s.job(name).State; !slices.Contains(states, state) {
			return fmt.Errorf("job %s is %s, want one of %v", name, state, states)
		}
		return nil
	}))
}

// awaitRun waits until the next run of the cron job has begun, and returns its scheduled time.
func (s *site) awaitRun() (night string) {
	s.t.Helper()
	earlier, _ := s.oracle.work()
	s.must(poll(2*waitLimit, func() error {
		invoices, _ := s.oracle.work()
		i := slices.IndexFunc(invoices[len(earlier):], func(l logLine) bool { return l.Number == 1 })
		if i < 0 {
			return errors.New("no run of the cron job has begun")
		}
		night = invoices[len(earlier)+i].Night
		return nil
	}))
	return night
}

// checkRun waits for the end of the run that was scheduled at night, and checks its invoices and its outcome. moves
// says whether the run must have changed its replica.
func (s *site) checkRun(night string, moves bool) {
	s.t.Helper()
	var status jobs.Status
	s.await("the run of "+night, func() error {
		status = s.job("invoices")
		if status.LastSuccess == nil || status.LastSuccess.ScheduledAt.UTC().Format(time.RFC3339) != night {
			return fmt.Errorf("the job is %s, after %+v", status.State, status.Recent)
		}
		return nil
	})
	if n := status.Counts; status.LastSuccess.Attempt != 1 || n.Failed+n.Crashed+n.Skipped > 0 {
		s.t.Errorf("attempt %d succeeded, with the outcomes %+v; want the first, and no failure", status.LastSuccess.Attempt, n)
	}
	invoices, _ := s.oracle.work()
	invoices = slices.DeleteFunc(invoices, func(l logLine) bool { return l.Night != night })
	var last logLine
	moved := 0
	for _, l := range invoices {
		isNewRun := last.Token != 0 && l.Token != last.Token
		if l.Number != last.Number+1 {
			s.t.Errorf("%s wrote invoice %d after %s wrote invoice %d", l.Replica, l.Number, last.Replica, last.Number)
		}
		if isNewRun {
			moved++
		}
		last = l
	}
	if last.Number != invoicesPerRun || moves != (moved > 0) {
		s.t.Errorf("the run ended at invoice %d after %d moves, want %d and moves: %v", last.Number, moved, invoicesPerRun, moves)
	}
	s.t.Logf("%d invoices, %d moves, done %v after the scheduled time",
		len(invoices), moved, status.LastSuccess.Ended.Sub(status.LastSuccess.ScheduledAt).Round(time.Second))
}

func rollOutDuringARun(s *site, before clusterView) {
	night := s.awaitRun()
	s.release("v2")
	s.assertSameCluster(before, s.settle())
	s.checkRun(night, true)
}

func rollBackDuringARun(s *site, before clusterView) {
	s.release("v2")
	s.settle()
	night := s.awaitRun()
	_, subscriptions := s.oracle.work()
	s.kubectl("rollout", "undo", s.workload())
	s.assertSameCluster(before, s.settle())
	s.checkRun(night, true)
	if _, now := s.oracle.work(); now != subscriptions {
		s.t.Error("the rollback has repeated a start-up task")
	}
}

// The rollout must stop with all old replicas at work, and the failure must end with the rollback.
func failStartupTaskDuringARun(s *site, before clusterView) {
	old := s.runningPods()
	night := s.awaitRun()
	s.release("broken")
	s.checkRun(night, false)
	for _, p := range old {
		if now := s.kubelet.get(p.Metadata.UID); now == nil || !now.ready() || now.Metadata.DeletionTimestamp != "" {
			s.t.Fatalf("pod %s of the old release was stopped\n%s", p.Metadata.Name, s.describe())
		}
	}
	metrics, err := httpGet("http://"+net.JoinHostPort(s.awaitPoller().Status.PodIP, httpPort)+"/metrics", waitLimit)
	s.must(err)
	const failures = `raftlease_job_runs_total{name="subscribe",outcome="failed"} `
	if !strings.Contains(string(metrics), failures) || strings.Contains(string(metrics), failures+"0\n") {
		s.t.Errorf("the metrics show no failed start-up task:\n%s", metrics)
	}
	s.kubectl("rollout", "undo", s.workload())
	s.assertSameCluster(before, s.settle())
	s.awaitJobState("subscribe", "done")
}

// stopAllDuringARun returns a scenario in which stopAll ends every replica before it starts the next.
func stopAllDuringARun(stopAll func(*site)) func(*site, clusterView) {
	return func(s *site, before clusterView) {
		checkStateKept, checkDataKept := s.markState(), s.storeMuchData()
		night := s.awaitRun()
		stopAll(s)
		if s.settle().id == before.id {
			s.t.Error("the cluster has survived, so the scenario tests nothing")
		}
		checkStateKept()
		checkDataKept()
		s.checkRun(night, true)
	}
}

func recreate(s *site) {
	s.kubectl("patch", s.workload(), "--type=merge", "--patch", `{"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}}`)
	s.rollout()
}

func scaleToZeroAndBack(s *site) {
	s.scale(0)
	s.resize(3)
}

// The successor stays Pending until the drain has ended.
func drainTheOnlyMachine(s *site) {
	s.kubectl("drain", s.machines[0].name, "--delete-emptydir-data")
	s.kubectl("uncordon", s.machines[0].name)
}

func isDataLoss(w cluster.Warning) bool { return w.Kind == cluster.WarningDataLost }

// markState is like markPause, and its function also checks that the start-up task has not run again.
func (s *site) markState() (checkKept func()) {
	s.t.Helper()
	checkPause := s.markPause()
	_, subscriptions := s.oracle.work()
	return func() {
		s.t.Helper()
		checkPause()
		if _, now := s.oracle.work(); now != subscriptions {
			s.t.Error("the start-up task has run again")
		}
	}
}

// markPause pauses a job. It returns a function which checks that the job is still paused, and that no pod warns of lost data.
func (s *site) markPause() (checkKept func()) {
	s.t.Helper()
	s.withCluster(func(ctx context.Context, store *client.Client) error { return jobs.Pause(ctx, store, "shipping", 0) })
	pausedSince := s.job("shipping").PausedSince
	return func() {
		s.t.Helper()
		if status := s.job("shipping"); status.State != "paused" || !status.PausedSince.Equal(pausedSince) {
			s.t.Errorf("the paused job is %s, and paused since %v", status.State, status.PausedSince)
		}
		for _, p := range s.runningPods() {
			if st, err := fetchStatus(p); err != nil || slices.ContainsFunc(st.Warnings, isDataLoss) {
				s.t.Errorf("pod %s warns of %+v, error %v", p.Metadata.Name, st.Warnings, err)
			}
		}
	}
}

// storeMuchData stores 640 KiB that do not compress, which brings the saved copy near the limit of a ConfigMap. It returns
// a function which checks that data.
func (s *site) storeMuchData() (checkKept func()) {
	s.t.Helper()
	stored := map[string][]byte{}
	s.withCluster(func(ctx context.Context, c *client.Client) error {
		for i := range 20 {
			name, data := fmt.Sprint("data/", i), make([]byte, 32<<10)
			rand.Read(data)
			stored[name] = data
			grant, err := c.Acquire(ctx, name, "lab", 20*time.Second)
			if err == nil {
				err = errors.Join(c.Put(ctx, grant, data), c.Release(ctx, grant))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return func() {
		s.t.Helper()
		s.withCluster(func(ctx context.Context, c *client.Client) error {
			for name, data := range stored {
				if record, err := c.Get(ctx, name); err != nil || !bytes.Equal(record.Data, data) {
					return fmt.Errorf("%s has %d bytes that differ from the stored ones, error %v", name, len(record.Data), err)
				}
			}
			return nil
		})
	}
}
