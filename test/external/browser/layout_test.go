package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

var screenshotDir = flag.String("screenshots", "", "write the page at each tested width, and in some other states, to this directory")

// saveScreenshot writes a screenshot if -screenshots is set.
func (b tab) saveScreenshot(name string) {
	b.Helper()
	if *screenshotDir != "" {
		b.screenshot(filepath.Join(*screenshotDir, name+".png"))
	}
}

// runJobs starts the jobs that the layout test displays: a sharded job, one run with each outcome, and two processes on
// one host that compete for a lease.
func runJobs(t *testing.T, n *raftlease.Node) {
	quiet := slog.New(slog.DiscardHandler)
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	all.Go(func() {
		_ = lease.Spread(t.Context(), n, lease.Job{Name: "orders", Logger: quiet}, lease.Shards{Names: lease.Numbered(4)},
			func(ctx context.Context, _ string, _ lease.Grant) error {
				<-ctx.Done()
				return nil
			})
	})
	run := func(name, owner string, f func(stop func()) error) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		_ = lease.Run(ctx, n, lease.Job{Name: name, Owner: owner, Logger: quiet}, func(context.Context, lease.Grant) error { return f(stop) })
	}
	run("reports/daily", "web-1/101", func(func()) error { return nil })
	run("reports/export", "web-1/101", func(func()) error { return errors.New("wrong password") })
	run("reports/nightly", "web-1/102", func(stop func()) error {
		stop()
		return nil
	})
	const host = "payments-7d9f8b6c5d-x2k4q"
	acquire(t, n, "billing/payouts", host+"/4711/ABCDEFGH")
	all.Go(func() { _, _ = n.AcquireWait(t.Context(), "billing/payouts", host+"/4712/ABCDEFGH", time.Hour) })
}

func TestPage_Layout(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	runJobs(t, n)
	acquire(t, n, "reports/daily/.end", "web-1/101")
	b := openTab(t, url, 1920, 900)
	b.awaitText("#sets", "All 8", "Need attention 1", "Internal 2")
	b.awaitText("h1", "reports/export has failed")
	rows := b.awaitText("#rows .row", "last run succeeded", "last run failed", "last run interrupted", "/4711", "/4712")
	if strings.Contains(rows, "/replica/") {
		t.Errorf("the list has an internal lease:\n%s", rows)
	}
	b.awaitText("#side .ev", "failed, web-1/101", "interrupted, web-1/102")
	for _, c := range []struct{ width, timeline int }{{390, 350}, {1280, 500}, {1440, 400}, {1920, 500}} {
		b.do(chromedp.EmulateViewport(int64(c.width), 900))
		// Wait for the drawer's animation.
		runAction(b, chromedp.Evaluate[int]("new Promise(done => setTimeout(done, 300, 0))", chromedp.EvalAwaitPromise))
		if got, _ := strconv.Atoi(b.eval("document.querySelector('#ticks').clientWidth")); got < c.timeline {
			t.Errorf("at %d px the timeline has %d px, want %d or more", c.width, got, c.timeline)
		}
		cut := b.eval(`[...document.querySelectorAll('main, .key, .tk, .lf, #rows .ow i')].filter(e => e.scrollWidth > e.clientWidth).map(e => e.innerText)`)
		if cut != "" {
			t.Errorf("at %d px this is cut off: %s", c.width, cut)
		}
		cut = b.eval(`[...document.querySelectorAll('#rows .ow, #rows .wt, #rows .who, #rows .host')]
			.filter(e => e.scrollWidth > e.clientWidth || e.scrollHeight > e.clientHeight + 2).map(e => e.innerText)`)
		if cut != "" && c.width >= 1280 {
			t.Errorf("at %d px these owners are cut off: %s", c.width, cut)
		}
		b.saveScreenshot(fmt.Sprint("page-", c.width))
	}
	b.eval(`document.querySelector('[data-k=internal]').click()`)
	b.awaitText("#rows .row", "orders/replica/", "reports/daily/.end")
}

// A reader's minimum font size enlarges the text, but no length that the style gives in pixels.
func TestPage_LargeTextDoesNotOverlap(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	runJobs(t, n)
	startRunner(t, n, pods[0], func(runner *jobs.Runner) { runner.Loop("poller", idle) })
	b := openTab(t, url, 1280, 1200, chromedp.Flag("blink-settings", "minimumFontSize=24"))
	b.awaitText("#jobs, #rows", "poller running", "/4711", "/4712")
	for _, width := range []int64{1280, 390} {
		b.resize(width, 1200)
		b.saveScreenshot(fmt.Sprint("large-text-", width))
		overlapping := b.eval(`[...document.querySelectorAll('#table .row > :not(.lane, :empty)')].filter(e => {
			const style = getComputedStyle(e), cell = e.getBoundingClientRect(), row = e.parentNode.getBoundingClientRect()
			const overlaps = box => Math.min(box.right, cell.right) - Math.max(box.left, cell.left) > 1 &&
				Math.min(box.bottom, cell.bottom) - Math.max(box.top, cell.top) > 1
			const leavesRow = cell.top < row.top - 1 || cell.bottom > row.bottom + 1 || cell.right > row.right
			return parseFloat(style.lineHeight) < parseFloat(style.fontSize) || leavesRow ||
				[...e.parentNode.children].some(other => other !== e && overlaps(other.getBoundingClientRect()))
		}).map(e => e.className + ': ' + e.innerText)`)
		if overlapping != "" {
			t.Errorf("at %d px these cells overlap their own lines, their neighbors or the next row: %s", width, overlapping)
		}
	}
}

// damagedLabels lists the words of labels that take several lines, or leave the box of their label.
const damagedLabels = `[...document.querySelectorAll('dt, h2, h3, label, small, .tick, .big, .seg button, .actions button, .js, .jl, .jx, .lasted, .st, .ow > :not(.host, i), .ev b, .run > span, .head > :not(.lane)')]
	.filter(e => e.checkVisibility({visibilityProperty: true})).flatMap(e => {
		const box = e.getBoundingClientRect(), texts = document.createTreeWalker(e, NodeFilter.SHOW_TEXT), damaged = []
		while (texts.nextNode()) for (const word of texts.currentNode.data.matchAll(/\w+/g)) {
			const range = new Range
			range.setStart(texts.currentNode, word.index)
			range.setEnd(texts.currentNode, word.index + word[0].length)
			if (range.getClientRects().length > 1 || range.getBoundingClientRect().right > Math.min(box.right, innerWidth) + 1) damaged.push(word[0])
		}
		return damaged
	})`

func TestPages_LargeTextKeepsLabelsWhole(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	runJobs(t, n)
	startRunner(t, n, pods[0], func(runner *jobs.Runner) { runner.Loop("poller", idle) })
	night := newYear(2020)
	run := jobs.Result{Outcome: jobs.OutcomeInterrupted, Error: "context canceled", ScheduledAt: night, Started: night, Ended: night, Token: 2}
	putCronRecord(t, n, "invoices", jobrecord.Record{
		Schedule: "30 2 * * *", Zone: "Europe/Berlin", EveryTime: true, Next: newYear(2100), Pause: &jobrecord.Pause{Since: night, Until: newYear(2099), By: "ann"},
		LastSuccess: &jobs.Result{Ended: night, Token: 1}, LastFailure: &run, Recent: []jobs.Result{run},
		Unfinished: []jobs.Range{{From: night, Through: night, Times: 1}},
	})
	b := openTab(t, "about:blank", 1280, 900, chromedp.Flag("blink-settings", "minimumFontSize=24"))
	checkLabels := func(view string) {
		t.Helper()
		for _, width := range []int64{390, 1280, 1440} {
			b.resize(width, 900)
			b.saveScreenshot(fmt.Sprint("labels-", view, "-", width))
			if damaged := b.eval(damagedLabels); damaged != "" {
				t.Errorf("%s at %d px: these words are broken, or leave their label: %s", view, width, damaged)
			}
			if b.eval(`[...document.querySelectorAll('.tick + .tick')].some(e => e.getBoundingClientRect().left < e.previousSibling.getBoundingClientRect().right + 4)`) != "false" {
				t.Errorf("%s at %d px: the times of the axis touch", view, width)
			}
			if cut := b.eval(`[...document.querySelectorAll('html, aside, dialog')].filter(e => e.scrollWidth > e.clientWidth).map(e => e.tagName)`); cut != "" {
				t.Errorf("%s at %d px: %s scrolls sideways", view, width, cut)
			}
		}
	}
	b.do(chromedp.Navigate(url + "#lease=billing/payouts"))
	b.awaitText("#side", "Holder", "/4712")
	checkLabels("lease")
	for i, url := range []string{url, mount(t, newActingPage(n))} {
		b.do(chromedp.Navigate(url))
		b.awaitText("#jobs", "invoices paused, failed, unfinished", "poller running")
		checkLabels(fmt.Sprint("list-", i))
		b.openJob("invoices")
		checkLabels(fmt.Sprint("panel-", i))
	}
	b.ask("[data-action=rerun]")
	checkLabels("question")

	b.pressKeys(kb.Enter)
	b.resize(390, 600)
	b.ask("[data-action=trigger]", "is unfinished")
	b.saveScreenshot("long-question")
	b.awaitValue(`(e => [e.scrollHeight > e.clientHeight, e.scrollTop, document.activeElement.id])(document.querySelector('#ask'))`, "true,0,back")
}

// At a zoom of 200 %, a phone with 360 px has 180.
func TestPages_FitAZoomedPhone(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	runJobs(t, n)
	s := backend{Store: n}
	s.startCron(t, "billing/invoices", fail)
	_, err := jobs.Rerun(t.Context(), n, "billing/invoices", newYear(2020))
	check(t, err)
	b := openTab(t, "about:blank", 180, 400)
	checkWidth := func(view string) {
		t.Helper()
		b.resize(180, 900)
		b.saveScreenshot("zoomed-" + view)
		cut := b.eval(`[...document.querySelectorAll('html, main, header, aside, dialog, .bar, .actions, #jobs .row')]
			.filter(e => e.scrollWidth > e.clientWidth || (e.checkVisibility({visibilityProperty: true}) && e.getBoundingClientRect().right > innerWidth))
			.map(e => e.tagName + '.' + e.className)`)
		if damaged := b.eval(damagedLabels); cut != "" || damaged != "" {
			t.Errorf("%s: these elements are too wide: %q; these words are broken: %q", view, cut, damaged)
		}
	}
	for i, url := range []string{url, mount(t, newActingPage(n))} {
		b.do(chromedp.Navigate(url))
		b.awaitText("#jobs", "billing/invoices failed")
		checkWidth(fmt.Sprint("list-", i))
		b.openJob("billing/invoices")
		checkWidth(fmt.Sprint("panel-", i))
	}
	b.ask("[data-action=pause]")
	checkWidth("question")
}

// A long token and a waiter compete with the holder for the width.
func TestPage_APhoneShowsEachHolder(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	runJobs(t, n)
	for name, options := range map[string][]chromedp.ExecAllocatorOption{"normal": nil, "large": {chromedp.Flag("blink-settings", "minimumFontSize=24")}} {
		b := openTab(t, url, 360, 1400, options...)
		b.awaitText("#rows", "/4711", "/4712", "last run interrupted")
		b.saveScreenshot("phone-" + name)
		// A long host may lose its start, because the names of pods differ at the end.
		hidden := b.eval(`[...document.querySelectorAll('#rows .ow > *')]
			.filter(e => e.clientWidth < (e.matches('.host') ? Math.min(e.scrollWidth, 200) : e.scrollWidth)).map(e => e.innerText)`)
		if hidden != "" {
			t.Errorf("with %s text, these holders are cut off: %s", name, hidden)
		}
	}
}
