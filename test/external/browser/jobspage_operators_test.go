package browser

import (
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/sqlstore"
)

// testTwoOperators confirms questions after another operator has acted.
func (s backend) testTwoOperators(t *testing.T) {
	startRunner(t, s.Store, pods[0], func(runner *jobs.Runner) { runner.Cron("export", "@yearly", idle) })
	b := openTab(t, mount(t, newActingPage(s.Store)), 1280, 800)
	b.openJob("export")
	b.ask("[data-action=pause]", "Pause export?")
	b.eval(`document.querySelector('#seconds').value = 3600`)
	check(t, jobs.Pause(t.Context(), s.Store, "export", 0))
	b.confirm("Not done", "has paused it meanwhile, until it is resumed")
	b.awaitText("#side dl", "until it is resumed")

	b.ask("[data-action=resume]", "Resume export?")
	check(t, jobs.Pause(t.Context(), s.Store, "export", time.Hour))
	b.confirm("Not done", "has paused it meanwhile, until 20")
	b.awaitText("[data-job=export]", "paused", "resumes in 60 min")
	b.ask("[data-action=resume]", "Resume export?")
	b.confirm("Done")

	check(t, jobs.Trigger(t.Context(), s.Store, "export"))
	b.awaitText("[data-job=export]", "running")
	b.ask("[data-action=trigger]", "One extra run starts after the run in progress")
	check(t, jobs.Trigger(t.Context(), s.Store, "export"))
	b.awaitText("#side dl", "Waiting a trigger")
	b.doubleClick("#confirm")
	b.awaitText("#ask", "Not done", "a run is already requested")
	b.checkLayout("already-requested")
	b.eval("history.back()")
	b.awaitElement("#ask:not([open])")
}

// Each suggested command is pasted into a shell, and must pause its own job in the store that the page shows.
func TestJobsPage_SuggestedCommandsWork(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	dsn := "sqlite:" + filepath.Join(t.TempDir(), "our leases.db")
	store, err := sqlstore.Config{CreateTable: true, Table: "our_leases"}.Connect(t.Context(), "sqlite", strings.TrimPrefix(dsn, "sqlite:")+"?_pragma=busy_timeout(60000)")
	check(t, err)
	t.Cleanup(func() { store.Close() })
	names := []string{"jobs", `"jobs"`, "'jobs'", "“jobs”", `"it's"`, `"a" b`, "-x", "$HOME `id`", "a\u202eb", `a\u{202e}b`, "it's\u00a0\\n"}
	impossible := []string{"\u200bjobs", `"'”’"`} // the command would trim or unquote them
	startRunner(t, store, pods[0], func(runner *jobs.Runner) {
		for _, name := range append(impossible, names...) {
			runner.Cron(name, "@yearly", succeed)
		}
	})
	_, page := backend{flags: []string{"--store", dsn, "--table", "our_leases"}}.serveCommand(t)
	b := openTab(t, page, 1280, 800)
	suggestedPause := func(name string) string {
		b.eval("location.hash = ''")
		b.awaitElement("#side:not(:has(dl))")
		b.eval(fmt.Sprintf("location.hash = %q", "job="+url.QueryEscape(name)))
		b.awaitElement("#side dl")
		return b.eval("[...document.querySelectorAll('#side code')].map(e => e.innerText).find(c => c.startsWith('raftlease jobs pause')) ?? ''")
	}
	paste := func(command, name string) {
		t.Helper()
		shell := exec.Command("bash", "-c", `raftlease() { "$0" "$@"; }; `+command, commandPath(t))
		out, err := shell.CombinedOutput()
		if job, _ := jobs.Get(t.Context(), store, name); err != nil || job.PausedSince.IsZero() {
			t.Errorf("%s has not paused %q: %v\n%s", command, name, err, out)
		}
		check(t, jobs.Resume(t.Context(), store, name))
	}
	for _, name := range names {
		paste(suggestedPause(name), name)
	}
	b.saveScreenshot("commands")
	for _, name := range impossible {
		if got := suggestedPause(name); got != "" {
			t.Errorf("the page suggests %s for %q", got, name)
		}
	}

	// A URL in the environment may have a password.
	t.Setenv("RAFTLEASE_STORE", dsn)
	_, page = backend{flags: []string{"--table", "our_leases"}}.serveCommand(t)
	b = openTab(t, page, 1280, 800)
	command := suggestedPause("jobs")
	if want := `raftlease jobs pause --store "$RAFTLEASE_STORE" --table our_leases jobs`; command != want {
		t.Errorf("got %s, want %s", command, want)
	}
	paste(command, "jobs")
}
