//go:build pages

package pages

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/internal/browser"
)

const images, loads = 40, 20

func TestChromiumGetsEveryImageAtAQuietNode(t *testing.T) {
	tab := browser.Start(t)
	s := sevenNodes
	s.content = browser.Gallery(images)
	cluster, one := s.start(t)
	stop := flood(t, cluster, one)
	defer stop()
	must(t, rig.Sleep(t.Context(), warmUp))
	missing, broken := map[*site]int{}, map[*site]int{}
	began := time.Now()
	for i := range loads {
		next := time.Now().Add(measured / loads)
		for _, at := range []*site{cluster, one} {
			if n := images - imagesShown(t, tab, fmt.Sprintf("http://%s/first/%d/", at.front(s.nodes-1), i)); n > 0 {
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

// flood sends the second class to the first node of each site, until stop is called.
func flood(t *testing.T, sites ...*site) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, s := range sites {
		g, err := load.New(load.Config{
			Seed: *seed, Phases: []load.Phase{warmUpPhase, {Name: "browsing", Length: 2 * loads * browser.Wait}},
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

// imagesShown loads a page, and counts the images that the browser could decode.
func imagesShown(t *testing.T, tab context.Context, url string) int {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browser.Wait)
	defer cancel()
	err := chromedp.Do(tab, chromedp.Navigate(url))
	if _, refused := errors.AsType[*chromedp.LoadError](err); refused {
		t.Logf("%s: %v", url, err)
		return 0
	}
	must(t, err)
	n, err := chromedp.Run(tab, chromedp.Evaluate[int](browser.ImagesShown))
	must(t, err)
	return n
}
