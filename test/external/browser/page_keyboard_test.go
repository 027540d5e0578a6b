package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// awaitFocus waits until the focus is on an element that matches selector and contains text.
func (b tab) awaitFocus(selector, text string) {
	b.Helper()
	b.awaitValue(fmt.Sprintf("(e => e.matches(%q) && e.innerText.includes(%q) || e.outerHTML.slice(0, 200))(document.activeElement)", selector, text), "true")
}

// tabTo presses Tab until the focus is on an element that matches selector.
func (b tab) tabTo(selector string) {
	b.Helper()
	for range 40 {
		b.pressKeys(kb.Tab)
		if b.eval(fmt.Sprintf("document.activeElement.matches(%q)", selector)) == "true" {
			return
		}
	}
	b.Fatalf("Tab does not reach %s", selector)
}

func TestPage_WorksWithTheKeyboardAlone(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts a browser")
	}
	n, url := openSingleNode(t)
	startRunner(t, n, pods[0], func(runner *jobs.Runner) { runner.Cron("report", "@yearly", succeed) })
	for i := range 30 {
		acquire(t, n, fmt.Sprintf("lock/%02d", i), "worker/1")
	}
	addWaiters(t, n, "lock/01", numbered("waiter-%02d", 16)...)
	for _, width := range []int{390, 1440} {
		t.Run(fmt.Sprint(width), func(t *testing.T) {
			b := openTab(t, url, width, 500)
			b.awaitText("#jobs, #rows", "report", "+15")

			// The panel of a job.
			b.pressKeys(kb.ArrowDown + kb.Enter)
			b.awaitFocus("#side", "report")
			b.pressKeys(kb.Escape)
			b.awaitFocus("#jobs .jn", "report")

			// The keys scroll the panel of a lease, and leave the list alone.
			b.pressKeys(kb.ArrowDown + kb.ArrowDown + kb.Enter)
			b.awaitFocus("#side", "Waiters (16)")
			b.saveScreenshot(fmt.Sprint("keyboard-lease-", width))
			const listPosition = "[scrollY, document.querySelector('#rows').getAttribute('aria-activedescendant')]"
			const panelPosition = "(e => e.scrollTop < 1 ? 'top' : e.scrollTop + e.clientHeight > e.scrollHeight - 1 ? 'end' : 'middle')(document.querySelector('#side'))"
			before := b.eval(listPosition)
			for _, step := range [][2]string{
				{kb.ArrowDown, "middle"}, {kb.ArrowUp, "top"}, {kb.End, "end"}, {kb.Home, "top"}, {kb.PageDown + kb.PageDown + " ", "end"},
				{kb.PageUp + kb.PageUp + kb.PageUp, "top"}, {kb.Tab + kb.End, "end"},
			} {
				b.pressKeys(step[0])
				b.awaitValue(panelPosition, step[1])
			}
			b.awaitFocus("#x", "")
			b.pressKeys(kb.Enter)
			b.awaitFocus("#rows", "")
			b.awaitValue(listPosition, before)

			// The selected row is never hidden behind the bar.
			b.pressKeys(kb.PageDown)
			b.awaitText("#rows .at", "lock/21")
			b.pressKeys(kb.PageUp)
			b.awaitText("#rows .at", "lock/01")
			b.awaitValue("(e => e.contains(document.elementFromPoint(20, e.getBoundingClientRect().top + 2)))(document.querySelector('#rows .at'))", "true")

			// An event keeps the focus when another one arrives, and opens its lease.
			fail := func(name string) { releaseAs(t, n, fmt.Sprint(name, width), "worker/1", lease.OutcomeFailed) }
			fail("x/first-")
			origin, event := "#side .ev button", fmt.Sprint("x/first-", width)
			b.awaitValue(fmt.Sprintf("document.querySelector('#side').textContent.includes(%q)", event), "true")
			if width < 1400 { // the events are behind a button
				origin = "#last"
				b.tabTo(origin)
				b.pressKeys(kb.Enter)
				b.awaitFocus("#side", "Events")
			}
			b.tabTo("#side .ev button")
			fail("x/second-")
			b.awaitText("#side .ev", fmt.Sprint("x/second-", width))
			b.awaitFocus("#side .ev button", event)
			b.saveScreenshot(fmt.Sprint("keyboard-events-", width))
			b.pressKeys(kb.Enter)
			b.awaitText("#side:focus h2", event)
			b.pressKeys(kb.Escape)
			b.awaitFocus(origin, "x/")
			if width >= 1400 { // the events stay, so Escape only leaves them
				b.pressKeys(kb.Escape)
				b.awaitFocus("#rows", "")
			}

			// The search is reachable from a panel that covers it, and the filters and ranges are buttons.
			b.pressKeys(kb.Enter + "/lock/2")
			b.awaitText("#sets", "10 of")
			b.pressKeys(kb.Escape + "/")
			b.tabTo("[data-k=waited]")
			b.pressKeys(" ")
			b.awaitText("#rows .row:only-child", "lock/01")
			b.tabTo("[data-s='900000']")
			b.pressKeys(kb.Enter)
			b.awaitFocus("[aria-pressed=true]", "15 min")
		})
	}
}
