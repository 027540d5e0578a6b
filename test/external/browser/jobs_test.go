package browser

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/raftlease/raftlease/jobs"
)

func TestPage_Jobs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	const markup = `<img src=x onerror="document.title='ran'"></table>`
	n, url := openSingleNode(t)
	runner := jobs.New(n, jobs.Config{Replica: "billing-7d9f8b6c5d-x2k4q", Logger: slog.New(slog.DiscardHandler)})
	idle := func(ctx context.Context, _ *jobs.Run) error {
		<-ctx.Done()
		return nil
	}
	succeed := func(context.Context, *jobs.Run) error { return nil }
	runner.Startup("migrate", "v7", succeed)
	runner.Loop("poller", idle)
	runner.Shards("mail", 2, idle)
	runner.Cron("report", "@yearly", func(context.Context, *jobs.Run) error { return errors.New(markup + "\x1b[2J\u202e\nsecond line") })
	for _, name := range []string{`<i>"it's"`, "tenant/1", "tenant/2", "tenant/3"} {
		runner.Cron(name, "@yearly", succeed)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = runner.Run(t.Context()) })

	b := openTab(t, url, 1280, 900)
	b.awaitText("#jobs", "6 of 8 jobs", "migrate done", "poller running billing-", "mail running 2 of 2 shards", `<i>"it's" idle`, "report idle")
	b.awaitText("h1", "Healthy")
	if err := errors.Join(jobs.Trigger(t.Context(), n, "report"), jobs.Pause(t.Context(), n, "poller", 3*time.Hour)); err != nil {
		t.Fatal(err)
	}
	b.awaitText("h1", "report has failed")
	b.awaitText("#jobs tbody tr:first-child", "report failed", markup+`\u{1b}[2J\u{202e}`)
	b.awaitText("#jobs tbody tr:nth-child(2)", "poller paused", "resumes in 3 h")
	if rows := b.text("#rows .row"); strings.Contains(rows, ".job") {
		t.Errorf("the list has the lease of a job record:\n%s", rows)
	}
	for _, width := range []int64{390, 800, 1280, 1440} {
		b.do(chromedp.EmulateViewport(width, 900))
		// Wait for the drawer's animation.
		runAction(b, chromedp.Evaluate[int]("new Promise(done => setTimeout(done, 300, 0))", chromedp.EvalAwaitPromise))
		cut := b.eval(`[...document.querySelectorAll('main, #jobs tr > :not(:last-child)')].filter(e => e.scrollWidth > e.clientWidth).map(e => e.innerText)`)
		if cut != "" {
			t.Errorf("at %d px this is cut off: %s", width, cut)
		}
		if *screenshotDir != "" {
			b.screenshot(filepath.Join(*screenshotDir, fmt.Sprintf("jobs-%d.png", width)))
		}
	}

	b.eval(`document.querySelector('#jobs tbody button').click()`)
	b.awaitText("#side", "Recent runs", "triggered", markup, "second line", "raftlease jobs trigger report")
	if *screenshotDir != "" {
		b.screenshot(filepath.Join(*screenshotDir, "jobs-panel.png"))
	}
	b.eval(`document.querySelector('[data-job^="<i>"]').click()`)
	b.awaitText("#side", `raftlease jobs pause -- '<i>"it'\''s"'`)
	if got := b.eval(`document.querySelectorAll('img, #jobs i, #side i').length`); got != "0" {
		t.Errorf("names and errors created %s elements", got)
	}
	b.eval(`document.querySelector('#more').click()`)
	b.awaitText("#jobs", "tenant/3", "Show fewer")
	b.pressKeys("/tenant/3")
	b.awaitText("#jobs tbody tr:only-child", "tenant/3")
}
