//go:build pages

package pages

import (
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/internal/operator"
)

const (
	images, loads = 40, 20
	// browserWait limits each step of the browser, only so that it cannot hang the test.
	browserWait = 2 * time.Minute
)

func TestChromiumGetsEveryImageAtAQuietNode(t *testing.T) {
	browser := startChromium(t)
	s := sevenNodes
	s.content = http.HandlerFunc(gallery)
	cluster, one := s.start(t)
	stop := flood(t, cluster, one)
	defer stop()
	must(t, rig.Sleep(t.Context(), warmUp))
	missing, broken := map[*site]int{}, map[*site]int{}
	began := time.Now()
	for i := range loads {
		next := time.Now().Add(measured / loads)
		for _, at := range []*site{cluster, one} {
			if n := images - imagesShown(t, browser, fmt.Sprintf("http://%s/first/%d/", at.front(s.nodes-1), i)); n > 0 {
				missing[at] += n
				broken[at]++
			}
		}
		must(t, rig.Sleep(t.Context(), time.Until(next)))
	}
	t.Logf("the loads took %s", time.Since(began).Round(time.Second))
	for _, at := range []*site{cluster, one} {
		t.Logf("%s: %d of %d pages whole, %d of %d images missing", at.name, loads-broken[at], loads, missing[at], loads*images)
	}
	if missing[cluster] > 0 {
		t.Errorf("got %d missing images, want none", missing[cluster])
	}
}

// gallery serves a page of images at every path that ends in a slash, and an image at every other.
func gallery(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/") {
		w.Header().Set("Content-Type", "image/png")
		png.Encode(w, image.NewGray(image.Rect(0, 0, 8, 8)))
		return
	}
	w.Header().Set("Content-Type", "text/html")
	fmt.Fprint(w, `<!doctype html><link rel="icon" href="data:,">`)
	for i := range images {
		fmt.Fprintf(w, `<img src="%d.png">`, i)
	}
}

// flood sends the second class to the first node of each site, until stop is called.
func flood(t *testing.T, sites ...*site) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, s := range sites {
		g, err := load.New(load.Config{
			Seed: *seed, Phases: []load.Phase{warmUpPhase, {Name: "browsing", Length: 2 * loads * browserWait}},
			Streams: []load.Stream{s.steady("second", 0, 3*s.limit)},
		})
		must(t, err)
		wg.Go(func() {
			_ = g.Run(ctx) // fails only if the context ends
			r := g.Report()
			if all := r.Total(); !flooded(all) {
				t.Errorf("%s: want a flood, got %d admitted and %d refused", s.name, all.Admitted, all.Refused)
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// startChromium returns the tab of a new Chromium, which resolves no host names.
func startChromium(t *testing.T) context.Context {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(operator.Program(t, "chromium", "chromium-browser", "google-chrome")), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.WSURLReadTimeout(browserWait))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	tab, closeBrowser := chromedp.NewContext(allocator)
	t.Cleanup(closeBrowser)
	must(t, chromedp.Do(tab))
	return tab
}

// imagesShown loads a page, and counts the images that the browser could decode.
func imagesShown(t *testing.T, tab context.Context, url string) int {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browserWait)
	defer cancel()
	err := chromedp.Do(tab, chromedp.Navigate(url))
	if _, refused := errors.AsType[*chromedp.LoadError](err); refused {
		t.Logf("%s: %v", url, err)
		return 0
	}
	must(t, err)
	n, err := chromedp.Run(tab, chromedp.Evaluate[int]("[...document.images].filter(i => i.naturalWidth == 8).length"))
	must(t, err)
	return n
}
