//go:build edge

package edge

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	downloads "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/browser"
)

const (
	ownListener   = "the node's own listener"
	browserAccept = "Accept: text/html,application/xhtml+xml,*/*;q=0.8"
)

// visitedOrigin serves a download, and pages that show how the browser has come to them.
func visitedOrigin(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	switch {
	case r.URL.Path == "/":
		fmt.Fprint(w, guestOriginText)
	case strings.HasSuffix(r.URL.Path, ".zip"):
		w.Header().Set("Content-Disposition", "attachment")
		fmt.Fprint(w, "an archive")
	default:
		fmt.Fprintf(w, `<!doctype html><title>origin</title><link rel="icon" href="data:,"><form method="post"></form>%s %s`, r.Referer(), r.Header.Get("Sec-Fetch-Site"))
	}
}

// startVisitedSite returns the URL of a visitedOrigin behind a frontend, with HTTPS wherever its set-up has that.
func startVisitedSite(t *testing.T, frontend, listener, limits string) (*fleet.Fleet, string) {
	origin := fleet.Origin(t, visitedOrigin)
	if frontend == ownListener {
		f := fleet.NewCluster(t, "", "a")
		f.Config = fmt.Sprintf(`listeners: [{name: web, listen: "$LISTENER", backends: [{url: 'http://%s'}], tls: {cert_file: %[2]q, key_file: %[2]q}%s}]`,
			origin, certificateFile(f), listener) + limits
		return f, "https://" + f.Bootstrap()[0].Listener
	}
	setups := proxySetups()
	s := startProxiedSite(t, setups[slices.IndexFunc(setups, func(p proxySetup) bool { return p.name == frontend })], listener, limits, origin)
	if frontend == "traefik" {
		return s.Fleet, s.url("")
	}
	return s.Fleet, "https://" + s.secure
}

func atHost(url, host string) string { return strings.Replace(url, "127.0.0.1", host, 1) }

// browserShot saves the tab at a desktop's and a phone's width, if $SUBAK_SCREENSHOTS is set.
func browserShot(t *testing.T, tab context.Context, name string) {
	for _, width := range []int64{1100, 320} {
		if screenshots != "" {
			must(t, chromedp.Do(tab, chromedp.EmulateViewport(width, 600)))
			shot, err := chromedp.Run(tab, chromedp.CaptureScreenshot())
			must(t, err)
			must(t, os.WriteFile(filepath.Join(screenshots, fmt.Sprintf("%s-%s-%d.png", filepath.Base(t.Name()), name, width)), shot, 0o644))
		}
	}
}

func TestByDefaultChromiumIsToldWhenToReturnAndWhoseLimitItIs(t *testing.T) {
	const limits = `
key_limits:
- {name: visitor, match: {path: /mine}, per: {client: true}, limit: 3/hour}
- {name: site, match: {path: /ours}, per: {host: true}, limit: 3/24h}
`
	for _, frontend := range []string{ownListener, "nginx", "nginx with quotas", "haproxy", "haproxy with quotas", "caddy", "traefik"} {
		t.Run(frontend, func(t *testing.T) {
			tab, program := startBrowser(t), newGuest(t, browserHost)
			f, site := startVisitedSite(t, frontend, "", limits)
			want := func(name, heading, text string) {
				t.Helper()
				if got := browserValue[string](t, tab, "document.body.innerText"); !strings.HasPrefix(got, heading) || !regexp.MustCompile(text).MatchString(got) {
					t.Errorf("%s: got %q, want %q and %q", name, got, heading, text)
				}
				browserShot(t, tab, name)
			}
			for _, c := range [][3]string{{"mine", "You have reached your limit", `\d+ minutes`}, {"ours", "This site has reached its limit", `\d+ hours`}} {
				url := site + "/" + c[0]
				f.Await("the limit is used up", func() bool { return program.send("GET", url).status == http.StatusTooManyRequests })
				// A proxy with quotas reuses refusals, and must keep the two forms apart.
				for range 2 {
					if r := program.send("GET", url, browserAccept); r.status != http.StatusTooManyRequests || !strings.Contains(r.body, c[1]) {
						t.Errorf("a browser gets %v", r)
					}
					if r := program.send("GET", url); r.status != http.StatusTooManyRequests || strings.Contains(r.body, "<h1>") || r.header.Get("RateLimit") == "" {
						t.Errorf("a program gets %v", r)
					}
				}
				browserOpen(t, tab, atHost(url, browserHost))
				want(c[0], c[1], "try again in "+c[2])

				browserOpen(t, tab, atHost(site, browserHost)+"/form")
				browserValue[bool](t, tab, fmt.Sprintf(`document.forms[0].action = %q, document.forms[0].submit(), true`, c[0]))
				browserAwait(t, tab, fmt.Sprintf(`location.pathname == "/%s"`, c[0]))
				want(c[0]+"-form", c[1], "not processed.*send it again in "+c[2])
			}
		})
	}
}

func TestAProxyWithQuotasShowsAPageInAFloodWithoutAskingItsNode(t *testing.T) {
	const limits = `
budgets: [{name: origin, limit: 10/s}]
key_limits: [{name: logins, match: {path: /login}, per: {client: true}, limit: 3/hour}]
`
	for _, frontend := range []string{"nginx with quotas", "haproxy with quotas"} {
		t.Run(frontend, func(t *testing.T) {
			tab, visitor := startBrowser(t), newGuest(t, browserHost)
			f, site := startVisitedSite(t, frontend, ", budget: origin", limits)
			defer fleet.Pace(t, 200, 8, func(int) {
				if r := visitor.send("GET", site+"/"); strings.Contains(r.body, "<h1>") {
					t.Errorf("a program gets %v", r)
				}
			})()
			// The node's page has a script, so this one is the proxy's.
			const heading, text = "This site is very busy", `Please try again in (a second|\d+ seconds)\.`
			f.Await("the proxy sends its own page", func() bool {
				r := visitor.send("GET", site+"/", browserAccept)
				return r.status == http.StatusTooManyRequests && r.header.Get("Retry-After") != "" && regexp.MustCompile(text).MatchString(r.body) && !strings.Contains(r.body, "<script")
			})
			f.Await("Chromium shows that page", func() bool {
				browserOpen(t, tab, atHost(site, browserHost))
				got := browserValue[string](t, tab, `document.scripts.length + document.body.innerText`)
				return regexp.MustCompile(`^0` + heading + `\s+` + text + `$`).MatchString(got)
			})
			browserShot(t, tab, "plain")
		})
	}
}

// The limit for uncleared visitors lasts a day, so that every link leads through the challenge.
func TestALinkKeepsItsReferrerAndADownloadEndsTheChallenge(t *testing.T) {
	const limits = `
key_limits: [{name: strangers, match: {cleared: false, path: /shop/*}, per: {host: true}, limit: 1/24h}]
`
	for _, frontend := range []string{ownListener, "nginx", "nginx with quotas"} {
		t.Run(frontend, func(t *testing.T) {
			tab, folder := startBrowser(t), t.TempDir()
			f, site := startVisitedSite(t, frontend, ", clearance: {challenge: true}", limits)
			blog := "http://" + atHost(fleet.Origin(t, visitedOrigin), "blog.example") + "/"
			follow := func(host, path string) (url string) {
				newGuest(t, host).awaitPage(f, "strangers are challenged", site+"/shop/", guestResponse.challenged)
				url = atHost(site, host) + path
				browserOpen(t, tab, blog+"post")
				browserValue[bool](t, tab, fmt.Sprintf(`Object.assign(document.createElement("a"), {href: %q}).click(), true`, url))
				return url
			}

			url := follow("pages.example", "/shop/shoes?size=9#reviews")
			browserAwait(t, tab, `location.hostname == "pages.example" && document.title == "origin"`)
			got := browserValue[string](t, tab, `[location.href, document.body.innerText, document.referrer, isSecureContext].join(" ")`)
			if want := fmt.Sprintf("%s %s cross-site %[2]s true", url, blog); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			browserValue[bool](t, tab, "history.back(), true")
			browserAwait(t, tab, `location.hostname == "blog.example"`)

			browserCall(t, tab, downloads.SetDownloadBehavior, downloads.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: folder})
			follow("files.example", "/shop/manual.zip")
			ctx, cancel := context.WithTimeout(t.Context(), browser.Wait)
			defer cancel()
			must(t, rig.Await(ctx, 20*time.Millisecond, func() bool {
				text, _ := os.ReadFile(filepath.Join(folder, "manual.zip"))
				return string(text) == "an archive"
			}))
			if got := browserValue[string](t, tab, `document.getAnimations().length + document.body.innerText`); !strings.HasPrefix(got, "0All set") {
				t.Errorf("after the download, the tab has the animations and the text %q", got)
			}
			browserShot(t, tab, "download")
		})
	}
}
