// Package browser starts Chromium for tests, and serves pages for it to load.
package browser

import (
	"context"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// Wait limits each step of the browser, only so that it cannot hang a test.
const Wait = 2 * time.Minute

// Start returns the tab of a new Chromium, which accepts any certificate. It resolves only the given
// patterns of host names, all to loopback.
func Start(t *testing.T, hosts ...string) context.Context {
	t.Helper()
	var rules strings.Builder
	for _, host := range hosts {
		fmt.Fprintf(&rules, "MAP %s 127.0.0.1, ", host)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(operator.Program(t, "chromium", "chromium-browser", "google-chrome")),
		chromedp.NoSandbox, chromedp.DisableGPU, chromedp.IgnoreCertErrors, chromedp.WSURLReadTimeout(Wait),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", rules.String()+"MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	tab, closeBrowser := chromedp.NewContext(allocator)
	t.Cleanup(closeBrowser)
	if err := chromedp.Do(tab); err != nil {
		t.Fatal(err)
	}
	return tab
}

// ImagesShown is the script that counts the images of a [Gallery] that the browser could decode.
const ImagesShown = "[...document.images].filter(i => i.naturalWidth == 8).length"

// Gallery serves a page with so many images at every path that ends in a slash, and an image at every other.
func Gallery(images int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/") {
			_ = png.Encode(w, image.NewGray(image.Rect(0, 0, 8, 8))) // the browser may have left
			return
		}
		fmt.Fprint(w, `<!doctype html><title>gallery</title><link rel="icon" href="data:,">`)
		for i := range images {
			fmt.Fprintf(w, `<img src="%d.png">`, i)
		}
	}
}
