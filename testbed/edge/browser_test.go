//go:build edge

package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/browser"
)

const (
	// browserHost is no loopback name, so without TLS the browser has no crypto.subtle and sends no
	// Sec-Fetch headers.
	browserHost = "shop.example"
	// suffixHost lies directly below a public suffix.
	suffixHost    = "example.co.uk"
	galleryImages = 20
)

func TestChromiumIsClearedInAFloodAndGetsWholePagesAtEveryNode(t *testing.T) {
	for name, p := range map[string][2]string{
		"budget": {
			"budgets: [{name: origin, limit: 100/s, classes: [{name: cleared, reserve: 60%}, {name: uncleared, reserve: 40%}]}]",
			"budget: origin, default: {class: uncleared}, rules: [{match: {cleared: true}, class: cleared}]",
		},
		"key limit": {
			"key_limits: [{name: site, per: {host: true}, limit: 100/s, classes: [{name: cleared, reserve: 60%, match: {cleared: true}}, {name: uncleared, reserve: 40%}]}]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			tab, site := startBrowser(t), startBrowsedSite(t, p[0], p[1])
			site.wantWholePages(t, tab, "calm")
			if n := site.challenges(); n != 0 {
				t.Fatalf("got %v challenges in calm", n)
			}

			defer site.flood(t)()
			for _, address := range []string{"https://" + site.secure[2], "http://" + site.plain[1]} { // each needs its own cookie
				url := address + "/flood/?a=%3Cb%3E#part"
				n := site.visitInFlood(t, tab, url)
				if got := browserValue[string](t, tab, "location.href"); got != url || n != 1 {
					t.Errorf("got %s after %v challenges, want %s after one", got, n, url)
				}
				must(t, rig.Sleep(t.Context(), time.Second))
			}
			before := site.challenges()
			site.wantWholePages(t, tab, "cleared")
			if site.challenges() != before {
				t.Error("a cleared visitor was challenged again")
			}
		})
	}
}

// browsedSite is three nodes in front of a gallery. Each has a listener with TLS and one without.
type browsedSite struct {
	nodes         []*fleet.Node
	secure, plain []string // browserHost with the port of each node

	mu sync.Mutex
	// The flood has been refused without a pause from floodBegan until floodSeen.
	floodBegan, floodSeen time.Time
}

func startBrowsedSite(t *testing.T, limits, rules string) *browsedSite {
	t.Helper()
	origin := fleet.Origin(t, browser.Gallery(galleryImages))
	f := fleet.NewCluster(t, "", "a", "b", "c")
	f.Patience = browser.Wait
	common := fmt.Sprintf("backends: [{url: 'http://%s'}], clearance: {challenge: true}, refusal_page: true, %s", origin, rules)
	f.Config = limits + fmt.Sprintf(`
listeners:
- {name: secure, listen: "$LISTENER", tls: {cert_file: %[1]q, key_file: %[1]q}, %[2]s}
- {name: plain, listen: "$LISTENER(plain)", %[2]s}
`, certificateFile(f), common)
	s, named := &browsedSite{nodes: f.Bootstrap()}, strings.NewReplacer("127.0.0.1", browserHost).Replace
	for _, n := range s.nodes {
		s.secure, s.plain = append(s.secure, named(n.Listener)), append(s.plain, named(n.Address("plain")))
	}
	must(t, rig.Sleep(t.Context(), 2*time.Second)) // buckets start empty
	return s
}

// wantWholePages loads a page each second, three times at every node.
func (s *browsedSite) wantWholePages(t *testing.T, tab context.Context, when string) {
	t.Helper()
	for i := range 3 * len(s.secure) {
		url := fmt.Sprintf("https://%s/%s/%d/", s.secure[i%len(s.secure)], when, i)
		browserOpen(t, tab, url)
		if n := browserValue[int](t, tab, browser.ImagesShown); n != galleryImages {
			t.Errorf("%s has %d of %d images", url, n, galleryImages)
		}
		must(t, rig.Sleep(t.Context(), time.Second))
	}
}

func (s *browsedSite) challenges() (sum float64) {
	for _, n := range s.nodes {
		count, _ := n.Metric("budget_gate_challenges_total")
		sum += count
	}
	return sum
}

// get returns the body of an uncleared request to a node, or "" after an error.
func (s *browsedSite) get(node int, path, accept string) string {
	r, _ := http.NewRequest("GET", "http://"+strings.Replace(s.plain[node], browserHost, "127.0.0.1", 1)+path, nil)
	r.Host, r.Header["Accept"] = browserHost, []string{accept}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

func (s *browsedSite) challengesAt(node int) bool {
	return strings.Contains(s.get(node, fmt.Sprintf("/%d/", time.Now().UnixNano()), "text/html"), `data-token="challenge.`)
}

// flood sends three times the limit to the first node only, until stop is called.
func (s *browsedSite) flood(t *testing.T) (stop func()) {
	// With fewer senders than may queue for a key's class, the flood would only be slowed down.
	const senders, rate = 150, 300
	end := fleet.Pace(t, rate, senders, func(i int) {
		if strings.Contains(s.get(0, fmt.Sprintf("/%d.png", i), "*/*"), `"status":429`) {
			s.noteRefusal()
		}
	})
	return func() {
		end()
		http.DefaultClient.CloseIdleConnections()
	}
}

// floodPause is half of the time for which the nodes go on challenging after a flood's last refusal.
const floodPause = time.Second

func (s *browsedSite) noteRefusal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.floodSeen) > floodPause {
		s.floodBegan = now
	}
	s.floodSeen = now
}

func (s *browsedSite) floodedSince(at time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.floodBegan.Before(at) && time.Since(s.floodSeen) <= floodPause
}

// visitInFlood loads a gallery as an uncleared visitor, and returns the number of its challenges. A busy machine can
// stall the flood for seconds, and the nodes then rightly admit everybody. So a visit counts only if the flood
// has lasted throughout, whatever the visit's result.
func (s *browsedSite) visitInFlood(t *testing.T, tab context.Context, url string) (challenges float64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), browser.Wait)
	defer cancel()
	for {
		var began time.Time
		must(t, rig.Await(ctx, 200*time.Millisecond, func() bool {
			began = time.Now()
			return s.floodedSince(began) && s.challengesAt(1) && s.challengesAt(2)
		}))
		before := s.challenges()
		browserOpen(t, tab, url)
		browserAwait(t, tab, `document.title == "gallery"`)
		if s.floodedSince(began) {
			t.Logf("%s: cleared after %v", url, time.Since(began).Round(time.Millisecond))
			return s.challenges() - before
		}
		t.Logf("%s: the flood has paused during the visit", url)
		browserValue[string](t, tab, `document.cookie = (isSecureContext ? "__Host-subak_proof=;Secure" : "subak_proof=") + ";Path=/;Max-Age=0"`)
		browserOpen(t, tab, "about:blank")
	}
}

// startBrowser returns the tab of a new Chromium, which resolves only the names of these tests, all to loopback.
func startBrowser(t *testing.T) context.Context {
	t.Helper()
	return browser.Start(t, "*.example", suffixHost)
}

// browserOpen loads a page, whatever its status.
func browserOpen(t *testing.T, tab context.Context, url string) {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browser.Wait)
	defer cancel()
	err := chromedp.Do(tab, chromedp.Navigate(url))
	if _, refused := errors.AsType[*chromedp.LoadError](err); !refused {
		must(t, err)
	}
}

func browserValue[T any](t *testing.T, tab context.Context, expression string) T {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browser.Wait)
	defer cancel()
	value, err := chromedp.Run(tab, chromedp.Evaluate[T](expression))
	must(t, err)
	return value
}

// browserAwait waits until a condition holds in a loaded page. The page may reload meanwhile.
func browserAwait(t *testing.T, tab context.Context, condition string) {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browser.Wait)
	defer cancel()
	if err := rig.Await(tab, 20*time.Millisecond, func() bool {
		holds, err := chromedp.Run(tab, chromedp.Evaluate[bool](`document.readyState == "complete" && `+condition))
		return err == nil && holds
	}); err != nil {
		t.Fatalf("waiting for %s: %v", condition, err)
	}
}
