package browser

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// openBothPages returns a node without jobs, and a function that runs a test on its status page and on a jobs page.
func openBothPages(t *testing.T) (s backend, onEach func(test func(b tab))) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, statusPage := openSingleNode(t)
	return backend{Store: n}, func(test func(tab)) {
		for page, url := range map[string]string{"status": statusPage, "jobs": mount(t, newActingPage(n))} {
			t.Run(page, func(t *testing.T) { test(openTab(t, url, 1280, 900)) })
		}
	}
}

// page returns which page the tab of openBothPages or onBothPages shows.
func (b tab) page() string { return strings.Split(b.Name(), "/")[1] }

// wantNoText checks that the elements that match selector contain none of the texts.
func (b tab) wantNoText(selector string, texts ...string) {
	b.Helper()
	got := b.text(selector)
	for _, text := range texts {
		if strings.Contains(got, text) {
			b.Errorf("%s contains %q:\n%s", selector, text, got)
		}
	}
}

func TestPages_AFailedStartupTaskHasItsNextStep(t *testing.T) {
	s, onEach := openBothPages(t)
	startRunner(t, s.Store, "web-1/7", func(r *jobs.Runner) { r.Startup("import", "v7", fail, jobs.Options{Backoff: time.Hour}) })
	startRunner(t, s.Store, "web-2/7", func(r *jobs.Runner) { r.Startup("seed", "v1", fail, jobs.Options{Attempts: 1}) })
	startRunner(t, s.Store, "web-3/7", func(r *jobs.Runner) { r.Startup("warm", "v1", succeed) })
	const waiting = "Any replica that still has version %s starts no other job until this task succeeds."
	const rollback = ", or roll back. After a rollback, no replica waits for it."
	onEach(func(b tab) {
		b.awaitText("[data-job=import]", "retrying", fmt.Sprintf(waiting, "v7"), "the provider is down")
		b.openJob("import")
		b.awaitText("#side", fmt.Sprintf(waiting, "v7")+" Fix the cause"+rollback+" The log of web-1/7 has the run's output.")
		b.resize(1280, 900)
		b.saveScreenshot("startup-" + b.page())
		b.openJob("seed")
		b.awaitText("#side", fmt.Sprintf(waiting, "v1")+" No attempt is left, so fix the cause and restart those replicas"+rollback+" The log of web-2/7")
		b.openJob("warm")
		b.awaitText("#side .big", "done")
		b.wantNoText("#side, [data-job=warm]", "no other job", "The log of")
	})

	for _, name := range []string{"import", "seed", "warm"} {
		check(t, jobs.Pause(t.Context(), s.Store, name, 0))
	}
	onEach(func(b tab) {
		for name, step := range map[string]string{
			"import": "Fix the cause and resume the task", "seed": "fix the cause, resume the task and restart", "warm": "until you resume it",
		} {
			b.openJob(name)
			b.awaitText("#side", "paused", step)
		}
	})
}

// After a rollback, the record shows the failure for some minutes although no replica waits.
func TestPages_ARolledBackStartupTaskBlocksOnlyItsVersion(t *testing.T) {
	s, onEach := openBothPages(t)
	startRunner(t, s.Store, "web-1", func(r *jobs.Runner) { r.Startup("import", "v1", succeed) })
	s.awaitJob(t, "import", "is done", func(j jobs.Status) bool { return j.State == jobs.StateDone })
	t.Run("release", func(t *testing.T) {
		startRunner(t, s.Store, "web-2", func(r *jobs.Runner) { r.Startup("import", "v2", fail, jobs.Options{Backoff: time.Hour}) })
		s.awaitJob(t, "import", "has failed", func(j jobs.Status) bool { return j.State == jobs.StateRetrying })
	})
	onEach(func(b tab) {
		b.openJob("import")
		b.awaitText("#side", "Any replica that still has version v2 starts no other job", "After a rollback, no replica waits for it.")
	})
}

func TestPages_TheOutputOfAProgramStaysText(t *testing.T) {
	s, onEach := openBothPages(t)
	const markup = `</p><img src=x onerror="document.title='ran'">`
	output := "the program exited with code 3:\nTraceback:\r\n\tin main\n" + markup + "\x1bc\u202e\n" + strings.Repeat("x", 200) + "\nno space left"
	startRunner(t, s.Store, "<u>web-1", func(r *jobs.Runner) {
		r.Cron("backup", "@yearly", func(context.Context, *jobs.Run) error { return errors.New(output) })
	})
	s.awaitJob(t, "backup", "is registered", func(j jobs.Status) bool { return !j.Next.IsZero() })
	check(t, jobs.Trigger(t.Context(), s.Store, "backup"))
	onEach(func(b tab) {
		b.awaitText("[data-job=backup]", "exited with code 3: Traceback: in main", "no space left")
		b.openJob("backup")
		b.awaitText("#side", "The log of <u>web-1 has the run's output.")
		b.awaitValue(`document.querySelector('#side .error').innerText`,
			strings.NewReplacer("\r", "", "\t", "    ", "\x1b", `\u{1b}`, "\u202e", `\u{202e}`).Replace(output))
		b.awaitValue(`document.querySelectorAll('img, u').length`, "0")
		b.checkLayout("output")
	})
}

func TestPages_ADeploymentLeavesNoError(t *testing.T) {
	s, onEach := openBothPages(t)
	options := jobs.Options{Restartable: true}
	old := jobs.New(s.Store, jobs.Config{Replica: pods[0], Logger: slog.New(slog.DiscardHandler)})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	old.Cron("feeds", "@yearly", func(ctx context.Context, run *jobs.Run) error {
		stop()
		return idle(ctx, run)
	}, options)
	stopped := make(chan error, 1)
	go func() { stopped <- old.Run(ctx) }()
	s.awaitJob(t, "feeds", "is registered", func(j jobs.Status) bool { return !j.Next.IsZero() })
	check(t, jobs.Trigger(t.Context(), s.Store, "feeds"))
	check(t, <-stopped)
	startRunner(t, s.Store, pods[1], func(r *jobs.Runner) { r.Cron("feeds", "@yearly", succeed, options) })
	s.awaitJob(t, "feeds", "has succeeded", func(j jobs.Status) bool { return j.Counts.Succeeded == 1 })
	onEach(func(b tab) {
		b.awaitText("h1", "Healthy")
		b.openJob("feeds")
		b.awaitText("#side .run", "succeeded", "interrupted")
		b.wantNoText("#side h3, [data-job=feeds]", "Last error", "canceled")
	})
}

func TestPages_ARunOfARestoredBackupHasItsTrueReason(t *testing.T) {
	s, onEach := openBothPages(t)
	night := newYear(2020)
	s.putIdleRecord(t, "backup", jobrecord.Record{
		Next: newYear(2100), Restored: night.Add(time.Hour), Current: &jobs.Result{ScheduledAt: night, Started: night, Replica: "web-1", Token: 1},
	})
	onEach(func(b tab) {
		b.awaitText("[data-job=backup]", "in progress in the backup")
		b.openJob("backup")
		b.awaitText("#side .error", "the store was restored")
		b.wantNoText("#side, #jobs", "died")
	})
}

func TestPages_ACanceledRunGivesItsReasonOnce(t *testing.T) {
	s, onEach := openBothPages(t)
	s.startCron(t, "export", func(ctx context.Context, _ *jobs.Run) error {
		<-ctx.Done()
		return fmt.Errorf("upload: %w", context.Cause(ctx))
	})
	check(t, jobs.Trigger(t.Context(), s.Store, "export"))
	s.awaitJob(t, "export", "runs", func(j jobs.Status) bool { return j.Current != nil })
	check(t, jobs.Cancel(t.Context(), s.Store, "export"))
	onEach(func(b tab) {
		const reason = "an operator canceled the run"
		b.openJob("export")
		for _, part := range []string{"[data-job=export]", "#side"} {
			if got := b.awaitText(part, reason); strings.Count(got, reason) != 1 || strings.Contains(got, "context canceled") {
				b.Errorf("%s repeats the reason: %s", part, got)
			}
		}
	})
}
