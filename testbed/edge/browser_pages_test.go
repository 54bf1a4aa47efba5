//go:build edge

package edge

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/edge/page"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/internal/browser"
)

// screenshots is the directory in which tests save pictures of pages, or empty.
var screenshots = os.Getenv("SUBAK_SCREENSHOTS")

// pageServer responds to every request with a page, as a node does that never admits the visitor.
type pageServer struct {
	url string

	mu     sync.Mutex
	loads  []time.Time
	solved int // the loads that had a valid clearance
}

func startPageServer(t *testing.T, own string, p page.Page) *pageServer {
	s, pages, keys := &pageServer{}, page.New(own), clearance.Keys{clearance.NewKey([]byte("secret"))}
	v := clearance.Visitor{Host: browserHost, Client: netip.MustParseAddr("127.0.0.1")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.loads = append(s.loads, time.Now())
		if r.URL.Path != "/" {
			t.Errorf("the page has requested %s", r.URL)
		}
		if r.Referer() != "" {
			t.Errorf("a typed address is repeated with the referrer %s", r.Referer())
		}
		if c, _ := keys.Check(r.Header["Cookie"], v, time.Now(), time.Hour); c.ID == uint64(len(s.loads)-1) && c.ID != 0 {
			s.solved++
		}
		next := p
		if p.Kind == page.Challenge && p.Puzzle == (clearance.Token{}) {
			next.Puzzle = keys.Puzzle(v, clearance.Clearance{ID: uint64(len(s.loads)), Issued: time.Now().Unix()}, time.Hour)
		}
		pages.Write(w, http.StatusTooManyRequests, &next)
	}))
	t.Cleanup(server.Close)
	s.url = strings.Replace(server.URL, "127.0.0.1", browserHost, 1)
	return s
}

func (s *pageServer) seen() (loads []time.Time, solved int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.loads), s.solved
}

func browserCall[P, R any](t *testing.T, tab context.Context, command cdp.Command[P, R], params P) {
	t.Helper()
	_, err := chromedp.Call(tab, command, params)
	must(t, err)
}

func TestTheChallengeGivesUpAndSaysSo(t *testing.T) {
	tab, challenge := startBrowser(t), page.Page{Kind: page.Challenge, Seconds: 3600}
	expect := func(when, state string, wantLoads int) {
		t.Helper()
		s := startPageServer(t, "", challenge)
		browserOpen(t, tab, s.url)
		browserAwait(t, tab, state+` && document.body.innerText.includes("try again later")`)
		loads, solved := s.seen()
		if len(loads) != wantLoads || solved != wantLoads-1 {
			t.Errorf("%s: got %d loads and %d solutions, want %d and %d", when, len(loads), solved, wantLoads, wantLoads-1)
		}
		t.Logf("%s: %d loads in %v", when, len(loads), time.Since(loads[0]).Round(time.Millisecond))
	}
	const gaveUp = `!document.querySelector("button").hidden`
	expect("with every solution rejected", gaveUp+" && !crypto.subtle", 4)
	browserCall(t, tab, emulation.SetDocumentCookieDisabled, emulation.SetDocumentCookieDisabledParams{Disabled: true})
	expect("without cookies", gaveUp, 1)
	browserCall(t, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	expect("without JavaScript", "true", 1)
}

func TestARefusalPageRetriesWithBackoff(t *testing.T) {
	tab := startBrowser(t)
	for _, own := range []string{"", `<html><link rel="icon" href="data:,"><body><p id="subak-retry"></p></body></html>`} {
		s := startPageServer(t, own, page.Refusal("GET", 3))
		browserOpen(t, tab, s.url+"/#part")
		ctx, cancel := context.WithTimeout(t.Context(), browser.Wait)
		must(t, rig.Await(ctx, 50*time.Millisecond, func() bool { loads, _ := s.seen(); return len(loads) >= 3 }))
		cancel()
		browserAwait(t, tab, `location.hash == "#part" && document.body.innerText.includes("will try again in")`)
		loads, _ := s.seen()
		if first, second := loads[1].Sub(loads[0]), loads[2].Sub(loads[1]); first < 3*time.Second || second < 4*time.Second {
			t.Errorf("got waits of %v and %v, want at least the Retry-After of 3 s, and then 4 s", first, second)
		}
	}
}

func TestThePagesFitAPhoneInBothColorSchemes(t *testing.T) {
	tab := startBrowser(t)
	for _, p := range []page.Page{
		{Kind: page.Challenge, Puzzle: clearance.Token{1, 255}}, page.Refusal("GET", 300), page.Refusal("GET", 0), page.Refusal("POST", 1),
		{Kind: page.Resend, Seconds: 1, TTL: 60, Puzzle: clearance.Token{1, 1}},
		{Kind: page.Later, Visitor: true, Seconds: 3600},
	} {
		browserOpen(t, tab, startPageServer(t, "", p).url) // the challenge has no solution, so its page stays
		if p.Kind == page.Resend {
			browserAwait(t, tab, `!document.querySelector("button").hidden`)
		}
		for _, v := range []struct {
			width        int64
			scheme, text string
		}{{1100, "light", "rgb(0, 0, 0)"}, {320, "dark", "rgb(255, 255, 255)"}} {
			must(t, chromedp.Do(tab, chromedp.EmulateViewport(v.width, 600)))
			browserCall(t, tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: v.scheme}}})
			got := browserValue[string](t, tab, `[document.documentElement.scrollWidth, getComputedStyle(document.body).color, getComputedStyle(document.body).textAlign].join(" ")`)
			if want := fmt.Sprint(v.width, " ", v.text, " center"); got != want {
				t.Errorf("%v, %s: got %q, want %q", p.Kind, v.scheme, got, want)
			}
			if screenshots != "" {
				shot, err := chromedp.Run(tab, chromedp.CaptureScreenshot())
				must(t, err)
				must(t, os.WriteFile(filepath.Join(screenshots, fmt.Sprintf("page-%v-%d-%s.png", p.Kind, v.width, v.scheme)), shot, 0o644))
			}
		}
	}
}
