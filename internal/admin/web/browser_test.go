//go:build slow

package web

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// programPath finds a program by one of its names, or skips the test. With CI=true, a missing
// program fails the test instead.
func programPath(t *testing.T, names ...string) string {
	t.Helper()
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	text := "no " + names[0] + " on the path: the dashboard is NOT tested; scripts/setup.sh installs it on Debian"
	if os.Getenv("CI") == "true" {
		t.Fatal(text)
	}
	t.Skip(text)
	return ""
}

// startBrowser starts one Chromium, with an empty profile of its own, that lives
// until the test ends.
func startBrowser(t *testing.T) *browser {
	t.Helper()
	path := programPath(t, "chromium", "chromium-browser", "google-chrome")
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("no-first-run", true), chromedp.Flag("disable-background-networking", true), chromedp.Flag("disable-sync", true),
		chromedp.Flag("ignore-certificate-errors", true), // as a user who has accepted the node's certificate
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP "+proxyHost+" 127.0.0.1"),
		chromedp.WSURLReadTimeout(stepTimeout))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	b := &browser{}
	ctx, closeBrowser := chromedp.NewContext(allocator, chromedp.WithListener(b.listen))
	t.Cleanup(closeBrowser)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start %s: %v", path, err)
	}
	b.ctx = ctx
	return b
}

// browser is one browser tab, with the errors that its page has reported.
type browser struct {
	t   *testing.T
	ctx context.Context
	url string // of the dashboard

	mu         sync.Mutex
	pageErrors []string
}

// blank resets the tab for the next test. Opening a new tab would cost a second of CPU time.
func (b *browser) blank(t *testing.T) *browser {
	b.t, b.url = t, ""
	b.do(chromedp.Navigate("about:blank"))
	b.size(1280, 900, false)
	b.scheme("")
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pageErrors = nil
	return b
}

// listen records script exceptions, console errors and entries of the browser's log, which reports
// content security policy violations and failed loads.
func (b *browser) listen(event any) {
	text := ""
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		text = "exception: " + e.ExceptionDetails.Text
		if e.ExceptionDetails.Exception != nil {
			text += " " + e.ExceptionDetails.Exception.Description
		}
	case *runtime.EventConsoleAPICalled:
		if e.Type == "error" || e.Type == "warning" {
			text = fmt.Sprintf("console %s: %v", e.Type, e.Args)
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == "error" || e.Entry.Level == "warning" {
			text = fmt.Sprintf("log %s: %s %s", e.Entry.Level, e.Entry.Text, e.Entry.URL)
		}
	}
	if text != "" {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pageErrors = append(b.pageErrors, text)
	}
}

// expectNoErrors fails the test if the page reported any error other than the expected ones.
func (b *browser) expectNoErrors(expected ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
next:
	for _, c := range b.pageErrors {
		for _, e := range expected {
			if strings.Contains(c, e) {
				continue next
			}
		}
		b.t.Errorf("the page complained: %s", c)
	}
	b.pageErrors = nil
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, stepTimeout)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// size sets the viewport in CSS pixels.
func (b *browser) size(width, height int64, phone bool) {
	b.t.Helper()
	options := []chromedp.EmulateViewportOption{}
	if phone {
		options = append(options, chromedp.EmulateMobile, chromedp.EmulateTouch)
	}
	b.do(chromedp.EmulateViewport(width, height, options...))
}

// scheme sets prefers-color-scheme to light, dark or no preference.
func (b *browser) scheme(value string) {
	b.t.Helper()
	b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		params := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: value}}}
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, params)
		return err
	}))
}

// wait waits until the JavaScript expression is true. An exception counts as false, since the
// expression may refer to an element that does not exist yet.
func (b *browser) wait(expression string) {
	b.t.Helper()
	if _, err := chromedp.Run(b.ctx, chromedp.Poll[bool]("(() => { try { return !!("+expression+"); } catch { return false; } })()", chromedp.WithPollingInterval(25*time.Millisecond), chromedp.WithPollingTimeout(stepTimeout))); err != nil {
		page, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		b.t.Fatalf("waiting for %s: %v\nthe page reads:\n%s", expression, err, page)
	}
}

// waitForText waits until the text of the first element matching selector contains want.
func (b *browser) waitForText(selector, want string) {
	b.t.Helper()
	b.wait(fmt.Sprintf("(%s).includes(%q)", textOf(selector), want))
}

func textOf(selector string) string {
	return fmt.Sprintf("(({ innerText, textContent }) => innerText ?? textContent)(document.querySelector(%q))", selector)
}

// text is the visible text of the first element that selector finds.
func (b *browser) text(selector string) string {
	b.t.Helper()
	return evaluate[string](b, textOf(selector))
}

// screenshot writes a picture of the entire page to $SUBAK_SCREENSHOTS, if that is set.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("SUBAK_SCREENSHOTS")
	if dir == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// evaluate runs JavaScript, which may be a promise, and returns its value.
func evaluate[T any](b *browser, expression string) T {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// open loads the dashboard and waits for live data.
func (b *browser) open() {
	b.t.Helper()
	b.do(chromedp.Navigate(b.url))
	b.wait(`document.querySelector('#link')?.textContent === 'Live' && document.querySelector('#heat tbody tr')`)
}

// clickCell clicks the heat map's cell of a location and class.
func (b *browser) clickCell(node, class string) {
	b.t.Helper()
	b.do(chromedp.Click(fmt.Sprintf(`#heat .cell[aria-label^=%q]`, node+" / "+class)))
}
