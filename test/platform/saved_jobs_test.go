package platform

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// runJobs runs 20 jobs that are due every minute on the first pod, for the given time.
func (p *platform) runJobs(d time.Duration, f func(context.Context, *jobs.Run) error) {
	r := jobs.New(p.pods[0].Node, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
	for i := range 20 {
		r.Cron(fmt.Sprint("invoices/", i), "* * * * *", f, jobs.Options{EveryTime: true, CatchUp: time.Hour, Attempts: 1})
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()
	_ = r.Run(ctx) // it ends with ctx
}

// The data fits only without the error texts of jobs. Their state survives, and an operator can repair them.
func TestSavedData_GivesUpTheHistoryOfJobs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	onPlatform(t, func(t *testing.T, p *platform) {
		p.addPods(1, inDeployment)
		for i := range 16 {
			data := make([]byte, 43<<10)
			rand.Read(data)
			p.put(fmt.Sprint("random/", i), data)
		}
		p.runJobs(3*time.Minute+30*time.Second, func(ctx context.Context, run *jobs.Run) error {
			text := ""
			for len(text) < jobrecord.MaxError {
				text += rand.Text()
			}
			return errors.Join(run.Checkpoint(ctx, []byte(run.ScheduledAt.String())), errors.New(text))
		})
		if err := jobs.Pause(t.Context(), p.pods[0].Node, "invoices/0", 0); err != nil {
			t.Fatal(err)
		}
		p.removePods(atOnce, p.pods...)
		p.assertLogged("WARN", "lacks some history of jobs")

		p.addPods(1, inDeployment)
		all, err := jobs.List(t.Context(), p.pods[0].Node, "invoices/")
		if err != nil || len(all) != 20 || all[0].State != jobs.StatePaused {
			t.Fatalf("got %+v, %v; want 20 jobs, the first of them paused", all, err)
		}
		for _, job := range all[1:] {
			if job.State != jobs.StateFailed || jobrecord.CountTimes(job.Unfinished) != 3 ||
				len(job.Recent) > 0 || job.LastFailure.Error != jobrecord.ErrorNotSaved {
				t.Fatalf("got %+v, want three unfinished times and no history", job)
			}
		}
		at, checkpoints := all[1].Unfinished[0].From, make(chan string, 20)
		if _, err := jobs.Rerun(t.Context(), p.pods[0].Node, all[1].Name, at); err != nil {
			t.Fatal(err)
		}
		p.runJobs(10*time.Second, func(_ context.Context, run *jobs.Run) error {
			checkpoints <- string(run.LastCheckpoint())
			return nil
		})
		if n := len(checkpoints); n != 1 || <-checkpoints != at.String() {
			t.Errorf("%d runs, want only the rerun, with its checkpoint", n)
		}
	})
}
