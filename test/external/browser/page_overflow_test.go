package browser

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// releaseAs holds a lease for one run, which succeeds or fails.
func releaseAs(t testing.TB, s lease.Store, name, owner string, outcome lease.Outcome) {
	t.Helper()
	var result error
	if outcome == lease.OutcomeFailed {
		result = errors.New("no route")
	}
	job := lease.Job{Name: name, Owner: owner, Logger: slog.New(slog.DiscardHandler)}
	if err := lease.Run(t.Context(), s, job, func(context.Context, lease.Grant) error { return result }); !errors.Is(err, result) {
		t.Fatal(err)
	}
}

func TestPage_DifferentOwnersLookDifferent(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	long := func(at int, letter string) string {
		return strings.Repeat("x", at) + letter + strings.Repeat("x", 239-at)
	}
	owners := []string{
		"team/eu/worker-1", "team/eu/worker-2", "team/FRONTEND", "team/DATABASE",
		"ip-10-0-12-34.eu-west-1.compute.internal/1/ABCDEFGH", "ip-10-0-12-35.eu-west-1.compute.internal/1/ABCDEFGH",
		long(60, "a"), long(120, "a"), long(120, "b"),
	}
	for i, owner := range owners {
		name := "lock/" + owner
		releaseAs(t, n, name, owner, lease.OutcomeFailed)
		acquire(t, n, name, owner)
		addWaiters(t, n, name, owners[(i+1)%len(owners)], "second", "third")
	}
	b := openTab(t, url, 1440, 1100)
	b.awaitValue("[...document.querySelectorAll('#rows .wt')].filter(e => e.innerText.endsWith('+2')).length", fmt.Sprint(len(owners)))
	b.awaitText("#rows .ow", "team/eu/worker-1", "team/eu/worker-2")
	b.awaitText("#side .ev", "failed, team/eu/worker-1", "failed, team/eu/worker-2")
	const clipped = `[...document.querySelectorAll('html, aside, #rows :is(.nm, .ow, .wt), #rows :is(.nm, .ow, .wt) *')]
		.filter(e => e.clientWidth && (e.scrollWidth > e.clientWidth + 1 || (e.closest('#rows') && e.scrollHeight > e.clientHeight + 2)))
		.map(e => e.tagName + '.' + e.className + ' ' + e.innerText.slice(0, 50))`
	for _, width := range []int64{1440, 1920, 1280, 390} {
		b.resize(width, 1100)
		b.saveScreenshot(fmt.Sprint("owners-", width))
		b.awaitValue(clipped, "")
		for _, column := range []string{".nm", ".ow", ".who"} {
			cells := strings.Split(b.text("#rows "+column), "\n")
			if distinct := slices.Compact(slices.Sorted(slices.Values(cells))); len(distinct) != len(owners) {
				t.Errorf("at %d px, the cells %s are %q", width, column, cells)
			}
		}
	}
	// The panel has the whole name and the whole owners.
	b.openLease("lock/" + owners[7])
	b.awaitText("#side dd", owners[7])
	b.awaitText("#side .wl", owners[8])
	b.awaitText("#side .ev", owners[7])
	for _, width := range []int64{390, 1440} {
		b.resize(width, 1100)
		b.saveScreenshot(fmt.Sprint("owners-panel-", width))
		b.awaitValue(clipped, "")
	}
}

func TestPage_CountsWhatItsListsOmit(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	startRunner(t, n, pods[0], func(runner *jobs.Runner) {
		for _, name := range numbered("job-%02d", 15) {
			runner.Cron(name, "@yearly", succeed)
		}
	})
	for _, name := range numbered("spread-%d", 10) {
		acquire(t, n, name+"/replica/0123456789abcdef/1/x", "worker/1/1") // as lease.Spread names it
	}
	for range 90 {
		releaseAs(t, n, "flaky", "worker/1", lease.OutcomeFailed)
	}
	b := openTab(t, url, 1440, 900)
	b.awaitText("#jobmore", "12 of 15 jobs")
	b.awaitText("#shards", "and 2 more")
	b.awaitText("#side li:last-child", "and 11 earlier events") // the election, and 10 failures
	b.openLease("flaky")
	b.awaitText("#side li:last-child", "and 50 earlier holders")
	b.eval("document.querySelector('#side').scrollTop = 1e5")
	b.saveScreenshot("omitted")
}

func TestPage_DoesNotCallLeasesJobs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	for _, name := range numbered("order/%d", 8) {
		releaseAs(t, n, name, "worker/1", lease.OutcomeFailed)
	}
	b := openTab(t, url, 1440, 900)
	b.awaitText("h1", "8 leases need attention")
	startRunner(t, n, pods[0], func(runner *jobs.Runner) { runner.Cron("report", "@yearly", fail) })
	b.awaitText("#jobs", "report")
	check(t, jobs.Trigger(t.Context(), n, "report"))
	b.awaitText("h1", "1 job and 8 leases need attention")
}
