package browser

import (
	"context"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// The record is that of a staging copy, which was made while a run was in progress and a trigger waited.
func TestJobsPage_ActsAfterACrashThatNoReplicaHasRecorded(t *testing.T) {
	s, b := openActingPage(t)
	run := jobs.Result{ScheduledAt: newYear(2020), Started: newYear(2020), Attempt: 1, Token: 7, Replica: pods[0]}
	s.putIdleRecord(t, "digest", jobrecord.Record{Next: newYear(2100), Current: &run, Control: &jobrecord.Control{Token: 7}})
	check(t, jobs.Trigger(t.Context(), s.Store, "digest"))
	b.openJob("digest")
	b.ask("#unfinished [data-action=dismiss]", "2020-01-01")
	b.confirm("Not done", "its run has crashed, and no replica has recorded that yet")
	b.ask("[data-action=cancel]", "Cancel the waiting runs of digest?")
	b.confirm("Done", "The waiting runs are canceled.")
	s.awaitJob(t, "digest", "has no trigger", func(j jobs.Status) bool { return !j.Triggered })
}

func TestJobsPage_CancelSparesATriggerThatItsUserHasNotSeen(t *testing.T) {
	s, b := openActingPage(t)
	retry := jobrecord.Task{Reason: jobrecord.Retried, ScheduledAt: newYear(2020), Attempt: 2, At: newYear(2099)}
	s.putIdleRecord(t, "export", jobrecord.Record{Next: newYear(2100), Tasks: []jobrecord.Task{retry}})
	b.openJob("export")
	b.ask("[data-action=cancel]", "the attempt at 2099-01-01")
	check(t, jobs.Trigger(t.Context(), s.Store, "export"))
	b.awaitText("#side dl", "Waiting a trigger") // behind the question, which stays as it was
	b.confirm("Not done", "a run was triggered since the page showed the job")
	s.awaitJob(t, "export", "has both runs", func(j jobs.Status) bool { return j.Triggered && !j.RetryAt.IsZero() })

	b.ask("[data-action=cancel]", "the attempt at 2099-01-01", "the trigger")
	b.confirm("Done")
	s.awaitJob(t, "export", "has neither", func(j jobs.Status) bool { return !j.Triggered && j.RetryAt.IsZero() })
}

func TestJobsPage_TheFocusNeverMovesToAnotherAction(t *testing.T) {
	s, b := openActingPage(t)
	s.putIdleRecord(t, "invoices", jobrecord.Record{Next: newYear(time.Now().Year() + 1), Unfinished: []jobs.Range{
		{From: newYear(2020), Through: newYear(2020), Times: 1, Schedule: "@yearly", Zone: "UTC"},
	}})
	s.startCron(t, "invoices", succeed)
	b.openJob("invoices")
	b.awaitButtons("Pause", "Rerun", "Trigger", "Rerun", "Dismiss")
	b.pressKeys(kb.Tab + kb.Tab + kb.Tab + kb.Enter)
	b.awaitText("#ask[open]", "Rerun invoices?")
	b.pressKeys(kb.Tab + kb.Enter)
	b.awaitText("#ask[open]", "Done", "This time has succeeded")
	b.awaitButtons("Pause", "Trigger")
	b.pressKeys(kb.Enter)
	b.awaitElement("#x:focus")

	// A poll removes the button that has the focus.
	s.putIdleRecord(t, "orphan", jobrecord.Record{Next: newYear(2100)})
	b.openJob("orphan")
	b.pressKeys(kb.Tab + kb.Tab + kb.Tab)
	b.awaitElement("[data-action=trigger]:focus")
	check(t, jobs.Trigger(t.Context(), s.Store, "orphan"))
	b.awaitButtons("Pause", "Cancel")
	b.awaitElement("#x:focus")
}

func TestJobsPage_ATimeLimitReadsInAnOperatorsWords(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("runs the program sleep")
	}
	s, b := openActingPage(t)
	args := slices.Concat([]string{"run", "program", "--cron", "@yearly", "--trigger-when-new", "--max", "1s"}, s.flags, []string{"--", "sleep", "600"})
	process.Start(t, exec.Command(commandPath(t), args...))
	startRunner(t, s.Store, pods[0], func(runner *jobs.Runner) { runner.Cron("report", "@yearly", idle, jobs.Options{Timeout: time.Second}) })
	s.awaitJob(t, "report", "is registered", func(j jobs.Status) bool { return !j.Next.IsZero() })
	check(t, jobs.Trigger(t.Context(), s.Store, "report"))
	for _, name := range []string{"program", "report"} {
		b.openJob(name)
		got := b.awaitText("#side .error", "timed out after 1s")
		if strings.Contains(got, "context") || strings.Contains(got, "function") {
			t.Errorf("%s has the error %q", name, got)
		}
	}
}

// stalledStore does not list leases while its lock is held.
type stalledStore struct {
	jobs.Store
	sync.RWMutex
}

func (s *stalledStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	s.RLock()
	defer s.RUnlock()
	return s.Store.List(ctx, prefix)
}

func TestJobsPage_TellsAFrozenServerFromASlowStore(t *testing.T) {
	if testing.Short() || runtime.GOOS == "windows" {
		t.Skip("slow: starts a browser, and needs SIGSTOP")
	}
	s := openSQLite(t)
	s.putIdleRecord(t, "report", jobrecord.Record{Next: newYear(2100)})
	server, url := s.serveCommand(t)
	stalled := &stalledStore{Store: s.Store}
	frozen, slow := openTab(t, url, 1280, 800), openTab(t, mount(t, newActingPage(stalled)), 1280, 800)
	frozen.awaitText("h1", "Healthy")
	slow.awaitText("h1", "Healthy")

	server.Freeze()
	stalled.Lock()
	resume := sync.OnceFunc(stalled.Unlock)
	defer resume()
	frozen.awaitText("header", "The server is not responding", strings.Split(url, "/")[2], "The jobs below are those of")
	frozen.awaitText("#old", "The server is not responding")
	slow.awaitText("h1", "Waiting for the store")

	server.Thaw()
	resume()
	frozen.awaitText("h1", "Healthy")
	slow.awaitText("h1", "Healthy")
}
