//go:build edge

package edge

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/browser"
)

const dashboardDomains = `
nodes: [{name: ams}, {name: fra}, {name: syd}]
listeners: [{name: web, listen: "$LISTENER", backends: [{url: %q}], clearance: {ttl: 1h}}]
key_limits:
  - name: site
    per: {host: true}
    limit: 5/s
    keys_file: %q
    classes:
      - {name: cleared, reserve: 60%%, match: {cleared: true}}
      - {name: uncleared, reserve: 40%%}
`

// dashboardSend sends a request for a host, and returns the cookies that its response sets.
func dashboardSend(client *http.Client, n *fleet.Node, host, path string, cookies ...*http.Cookie) []*http.Cookie {
	r, _ := http.NewRequest(http.MethodGet, "http://"+n.Listener+path, nil)
	r.Host = host
	for _, c := range cookies {
		r.AddCookie(c)
	}
	response, err := client.Do(r)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.Cookies()
}

func dashboardClient(t *testing.T) *http.Client {
	c := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 32}}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

type dashboardTab struct {
	t   *testing.T
	ctx context.Context
}

func newDashboardTab(t *testing.T) dashboardTab {
	ctx := browser.Start(t)
	must(t, chromedp.Do(ctx, chromedp.EmulateViewport(1280, 900)))
	return dashboardTab{t, ctx}
}

func (d dashboardTab) open(n *fleet.Node) {
	must(d.t, chromedp.Do(d.ctx, chromedp.Navigate("http://"+n.AdminAddress)))
}

// await waits until the text of an element matches a pattern.
func (d dashboardTab) await(selector, pattern string) {
	d.t.Helper()
	holds := fmt.Sprintf("new RegExp(%q, 's').test(document.querySelector(%q)?.innerText ?? '')", pattern, selector)
	if _, err := chromedp.Run(d.ctx, chromedp.Poll[bool](holds, chromedp.WithPollingInterval(200*time.Millisecond), chromedp.WithPollingTimeout(time.Minute))); err != nil {
		text, _ := chromedp.Run(d.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		d.t.Fatalf("%s does not match %s: %v\n%s", selector, pattern, err, text)
	}
}

// look checks that the page fits a desktop and a phone, and saves pictures if $SUBAK_SCREENSHOTS is set.
func (d dashboardTab) look(name string) {
	d.t.Helper()
	for _, width := range []int64{375, 1280} {
		must(d.t, chromedp.Do(d.ctx, chromedp.EmulateViewport(width, 900)))
		_, err := chromedp.Run(d.ctx, chromedp.Poll[bool]("document.documentElement.scrollWidth <= innerWidth", chromedp.WithPollingTimeout(time.Minute)))
		must(d.t, err)
		if screenshots != "" {
			png, err := chromedp.Run(d.ctx, chromedp.FullScreenshot(100))
			must(d.t, err)
			must(d.t, os.WriteFile(filepath.Join(screenshots, fmt.Sprint(name, "-", width, ".png")), png, 0o644))
		}
	}
}

func TestTheDashboardAndTopShowAFloodedDomain(t *testing.T) {
	var arrived atomic.Int64
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			w.Header().Set("Subak-Clear", "true")
		}
		if r.Host == "shop.example" {
			arrived.Add(1)
		}
	}))
	t.Cleanup(origin.Close)
	long := "www" + strings.Repeat(".abcdefghi", 25)
	domains, file := []byte("shop.example,100/s\n"+long+",10/s\n"), filepath.Join(t.TempDir(), "domains.csv")
	for i := range 100_000 {
		domains = fmt.Appendf(domains, "d%d.example,100/s\n", i)
	}
	must(t, os.WriteFile(file, domains, 0o600))
	f := fleet.New(t, fmt.Sprintf(dashboardDomains, origin.URL, file))
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "ams", "fra", "syd")
	f.AwaitReady(nodes...)
	ams, fra, syd, client := nodes[0], nodes[1], nodes[2], dashboardClient(t)
	var clearance []*http.Cookie
	f.Await("a visitor is cleared", func() bool {
		clearance = dashboardSend(client, ams, "shop.example", "/login")
		return len(clearance) > 0
	})
	// ams has only cleared visitors, so it refuses nothing.
	fleet.Pace(t, 400, 32, func(turn int) { dashboardSend(client, []*fleet.Node{fra, fra, fra, syd}[turn%4], "shop.example", "/") })
	fleet.Pace(t, 30, 8, func(int) { dashboardSend(client, ams, "shop.example", "/", clearance...) })
	fleet.Pace(t, 60, 32, func(turn int) { // with few senders, the flood would only be slowed down
		dashboardSend(client, fra, []string{long, long, long, fmt.Sprint("d", turn, ".example")}[turn%4], "/")
	})

	page := newDashboardTab(t)
	page.open(ams)
	page.await("#headline", `refused .*key shop\.example \(class uncleared\) of key limit site, at fra and syd`)
	page.await("#refusals", `shop\.example \(class uncleared\).*fra.*syd.*100/s`)

	page.await("#limits", `key limit site 5/s per host; keys with their own limits: 100002`)
	must(t, chromedp.Do(page.ctx, chromedp.Click("#refusals button")))
	page.await("#key-why", `Refused in the last seconds: \d+/s of class uncleared, at fra and syd`)

	// Over a whole period, the reported rate is the one that the origin sees.
	began, before := time.Now(), arrived.Load()
	f.Await("a whole period is measured", func() bool { return time.Since(began) > 30*time.Second })
	refused, err := ams.Admin.RefusedKeys(t.Context(), "site", 1)
	must(t, err)
	flood, seen := refused.Floods.List[0], float64(arrived.Load()-before)/time.Since(began).Seconds()
	t.Logf("the origin gets %.1f/s, and %.1f/s are reported", seen, flood.Admitted)
	if math.Abs(flood.Admitted-seen) > 0.1*seen {
		t.Error("they differ by more than a tenth")
	}
	page.look("domains")

	for command, pattern := range map[string]string{
		"top":                        `(?s)\nshop\.example in site: .*limit 100/s.*class cleared.*class uncleared.*node fra.*node syd.*node ams.*\n` + long + ` in site`,
		"status":                     `(?s)site .*token bucket.*\n +cleared +reserve 60% +[1-9]`,
		"key show site shop.example": `(?s)classes +cleared 60%, uncleared 40%.*refused +in the last seconds: \d+/s of class uncleared, at fra and syd`,
	} {
		out := ams.MustRun(strings.Fields(command)...)
		t.Logf("subak %s\n%s", command, out)
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("it does not match %s", pattern)
		}
	}
	if n, _ := fra.Metric(`budget_key_class_requests_total{class="uncleared",limit="site",result="refused"}`); n == 0 {
		t.Error("the metric has no refusals of the class")
	}

	syd.Kill()
	page.await("#totals", "No figures from syd")
	page.look("domains-missing")
}

func TestTheDashboardOpensOnTheAttackedOfAThousandBudgets(t *testing.T) {
	config := "nodes: [{name: ams}, {name: fra}, {name: syd}]\nbudgets:\n"
	for i := range 1000 {
		config += fmt.Sprintf("  - {name: d%03d, limit: 10/s, classes: [{name: cleared, reserve: 60%%}, {name: uncleared, reserve: 40%%}]}\n", i)
	}
	f := fleet.New(t, config+`listeners: [{name: web, listen: "$LISTENER", check: {enabled: true, path: /check}, default: {budget: d900, class: cleared}}]`)
	f.Patience = 3 * time.Minute
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "ams", "fra", "syd")
	f.AwaitReady(nodes...)
	client, page := dashboardClient(t), newDashboardTab(t)
	// One burst at another node, which is over before the page opens.
	var sent fleet.Admissions
	stop := fleet.Pace(t, 2000, 32, func(turn int) {
		if turn < 100 {
			sent.Get(client, "http://"+nodes[1].Listener+"/check", nil)
		}
	})
	f.Await("the burst is over", func() bool { return sent.Admitted()+sent.Refused() == 100 })
	stop()

	page.open(nodes[0])
	page.await("#overview", `(refused .* of budget d900, at fra|The last refusals were .* by budget d900).*Budget d900, over all nodes`)
	page.look("budgets")
	if code, text := nodes[0].Get("/v1/history?budget=d900"); code != http.StatusOK {
		t.Errorf("the budget has no history: %s", text)
	}
}

const dashboardBudgets = `
nodes: [{name: n1}, {name: n2}, {name: n3}]
budgets: [{name: api, limit: 30/s}, {name: search, limit: 30/s}]
listeners:
  - {name: web, listen: "$LISTENER", backends: [{url: %q}], rules: [{match: {path: /search}, budget: search}], default: {budget: api}}
`

func TestTheDashboardFollowsAFloodOfOneURLACrashAndItsOwnStop(t *testing.T) {
	f := fleet.New(t, fmt.Sprintf(dashboardBudgets, "http://"+fleet.Origin(t, nil)))
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "n1", "n2", "n3")
	f.AwaitShared(nodes...)
	client, page := dashboardClient(t), newDashboardTab(t)
	page.open(nodes[0])
	page.await("#limits", `budget api limit 30/s\s+budget search limit 30/s`)
	page.look("idle")

	// The refused requests of one URL are repeats, which the nodes' demand leaves out.
	must(t, chromedp.Do(page.ctx, chromedp.Click("#headline")))
	fleet.Pace(t, 3, 4, func(int) { dashboardSend(client, nodes[2], "shop.example", "/search") })
	stop := fleet.Pace(t, 100, 64, func(int) { dashboardSend(client, nodes[1], "shop.example", "/search") })
	const about100 = `(9\d|10\d|11\d)`
	page.await(".flow-panel:not([hidden])", `Loans of budget search.*n1`)
	page.await("#budgets", `search\s+`+about100+`/s arriving`)
	page.await("#plot-legend", `Arriving `+about100+`/s`)
	page.await("#heat", `n2\s+`+about100)
	began := time.Now()
	f.Await("the chart has a past", func() bool { return time.Since(began) > 6*time.Second })
	page.look("repeats")

	nodes[1].Kill()
	stop()
	page.await("#totals", "No figures from n2")
	page.open(nodes[0])
	page.await("#chart-panel:not([hidden])", `Budget search.*Arriving.*Partial: lacks n2`)
	page.look("crash")

	nodes[0].Stop(time.Minute)
	page.await("#headline", `Last known: n1 is stopping\.`)
	page.look("stopped")
}
