package browser

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/raftlease/raftlease/internal/testkit/process"
)

const hangTimeout = 90 * time.Second // for each step, even on a busy machine

var (
	errNoChromium = errors.New("chromium is missing: install Debian's package of that name")
	stopBrowser   = func() {}
)

// startBrowser starts the one Chromium that the tests share.
var startBrowser = sync.OnceValues(func() (browser context.Context, err error) {
	browser, stopBrowser, err = launchChromium()
	return browser, err
})

// launchChromium starts a browser with additional options. The caller must call stop, even after an error.
func launchChromium(more ...chromedp.ExecAllocatorOption) (browser context.Context, stop func(), err error) {
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		return nil, func() {}, errNoChromium
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(chromium),
		// The proxies need a host name that the browser does not trust as it trusts localhost.
		chromedp.Flag("host-resolver-rules", "MAP "+proxyHost+" 127.0.0.1"), chromedp.Flag("no-proxy-server", true), chromedp.IgnoreCertErrors,
		chromedp.Flag("no-sandbox", true), chromedp.Flag("hide-scrollbars", true), chromedp.WSURLReadTimeout(hangTimeout))
	ctx, exit := chromedp.NewExecAllocator(context.Background(), append(options, more...)...)
	ctx, closeTab := chromedp.NewContext(ctx)
	stop = func() {
		closeTab()
		exit()
	}
	return ctx, stop, chromedp.Do(ctx, chromedp.Navigate("about:blank"))
}

// buildCommand builds the command raftlease once, and returns its path.
var buildCommand func() (string, error)

func commandPath(t testing.TB) string {
	t.Helper()
	path, err := buildCommand()
	check(t, err)
	return path
}

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "browser-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	buildCommand = sync.OnceValues(func() (string, error) { return process.BuildIn(dir) })
	defer func() { stopBrowser() }()
	m.Run()
}

// tab is a page in its own window, so that it is visible and draws.
type tab struct {
	testing.TB
	ctx context.Context
}

// openTab opens url in a window of the given size. With options, the window belongs to a browser of its own.
func openTab(t testing.TB, url string, width, height int, options ...chromedp.ExecAllocatorOption) tab {
	t.Helper()
	browser, err := startBrowser()
	if err == nil && len(options) > 0 {
		var stop func()
		browser, stop, err = launchChromium(options...)
		t.Cleanup(stop)
	}
	if errors.Is(err, errNoChromium) && os.Getenv("CI") == "" {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewWindow(true))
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

func runAction[T any](b tab, a chromedp.Action[T]) T {
	b.Helper()
	v, err := chromedp.Run(b.ctx, a)
	if err != nil {
		b.Fatal(err)
	}
	return v
}

// eval evaluates a JavaScript expression, and returns its value as text.
func (b tab) eval(expression string) string {
	b.Helper()
	return runAction(b, chromedp.Evaluate[string]("String("+expression+")"))
}

// text returns the visible text of the elements that match selector, one per line.
func (b tab) text(selector string) string {
	b.Helper()
	return b.eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.innerText.replace(/\s+/g, ' ').replace(/ ?\/ ?/g, '/').trim()).join('\n')`, selector))
}

// awaitText waits until the elements that match selector contain all the given texts.
func (b tab) awaitText(selector string, texts ...string) (got string) {
	b.Helper()
	eventually(b, fmt.Sprintf("%s contains %q", selector, texts), func() bool {
		got = b.text(selector)
		return !slices.ContainsFunc(texts, func(want string) bool { return !strings.Contains(got, want) })
	}, func() {
		b.Logf("it contains:\n%s", got)
		b.screenshot(b.TempDir() + "/late.png")
	})
	return got
}

// pressKeys presses the keys in order. As with a real keyboard, no character is typed if the page consumes the key
// press. chromedp's own key events would type the character anyway.
func (b tab) pressKeys(keys string) {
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

// screenshot writes a screenshot to file.
func (b tab) screenshot(file string) {
	b.Helper()
	if err := os.WriteFile(file, runAction(b, chromedp.CaptureScreenshot()), 0o644); err != nil {
		b.Fatal(err)
	}
}
