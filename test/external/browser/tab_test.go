package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const patience = 90 * time.Second // for anything that has to happen, on a busy machine

// tab is a page in a browser of its own.
type tab struct {
	testing.TB
	ctx context.Context
}

// open shows url in a window of this size.
func open(t testing.TB, url string, width, height int) tab {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal("chromium is missing: install Debian's package of that name")
		}
		t.Skip("chromium is missing")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(chromium), chromedp.WindowSize(width, height),
		chromedp.Flag("no-sandbox", true), chromedp.Flag("hide-scrollbars", true), chromedp.WSURLReadTimeout(patience))
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	b := tab{t, ctx}
	b.do(chromedp.EmulateViewport(int64(width), int64(height)), chromedp.Navigate(url))
	return b
}

func (b tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.Helper()
	if err := chromedp.Do(b.ctx, actions...); err != nil {
		b.Fatal(err)
	}
}

func get[T any](b tab, a chromedp.Action[T]) T {
	b.Helper()
	v, err := chromedp.Run(b.ctx, a)
	if err != nil {
		b.Fatal(err)
	}
	return v
}

// js returns what an expression is, as text.
func (b tab) js(expression string) string {
	b.Helper()
	return get(b, chromedp.Evaluate[string]("String("+expression+")"))
}

// text returns what people read in the elements of a selector, a line each.
func (b tab) text(selector string) string {
	b.Helper()
	return b.js(fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.innerText.replace(/\s+/g, ' ').replace(/ ?\/ ?/g, '/').trim()).join('\n')`, selector))
}

// until waits until the elements of a selector have all these texts.
func (b tab) until(selector string, texts ...string) string {
	b.Helper()
	late := time.After(patience)
	for {
		got, missing := b.text(selector), ""
		for _, want := range texts {
			if !strings.Contains(got, want) {
				missing = want
			}
		}
		if missing == "" {
			return got
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-late:
			b.shoot(b.TempDir() + "/late.png")
			b.Fatalf("%s has no %q after %v:\n%s", selector, missing, patience, got)
		}
	}
}

// keys presses keys, one after the other. As with a real keyboard, a page that takes a key
// for itself keeps its character from being typed; chromedp's own events do not.
func (b tab) keys(keys string) {
	b.Helper()
	for _, k := range keys {
		events := kb.Encode(k)
		if len(events) == 3 { // down, character, up
			events[0].Text = events[1].Text
			events = append(events[:1], events[2])
		}
		for _, e := range events {
			b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
				_, err := cdp.Call(ctx, t, input.DispatchKeyEvent, *e)
				return err
			}))
		}
	}
}

// shoot writes a picture of what is on the screen.
func (b tab) shoot(file string) {
	b.Helper()
	if err := os.WriteFile(file, get(b, chromedp.CaptureScreenshot()), 0o644); err != nil {
		b.Fatal(err)
	}
}
