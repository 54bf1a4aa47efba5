//go:build edge

package edge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/internal/browser"
)

const (
	shoppers    = 10
	shopperName = "Ada"
	// shopperPatience is how long a shopper waits for one step.
	shopperPatience = 20 * time.Second
)

// shopper is a browser that begins without cookies. It never reloads a page.
type shopper struct {
	*shop
	t       *testing.T
	tab     context.Context
	cleared bool // the shop must have cleared it by now
}

func (s *shop) newShopper(t *testing.T, tab context.Context) *shopper {
	browserCall(t, tab, network.ClearBrowserCookies, cdp.Empty{})
	return &shopper{shop: s, t: t, tab: tab}
}

func (v *shopper) see(condition string) {
	v.t.Helper()
	tab, cancel := context.WithTimeout(v.tab, shopperPatience)
	defer cancel()
	if rig.Await(tab, 50*time.Millisecond, func() bool {
		holds, err := chromedp.Run(tab, chromedp.Evaluate[bool](`document.readyState == "complete" && (`+condition+`)`))
		return err == nil && holds
	}) != nil {
		v.t.Fatalf("waiting for %s, the shopper sees %q", condition, browserValue[string](v.t, v.tab, "document.body.innerText"))
	}
}

func (v *shopper) seeTitle(title string) {
	v.t.Helper()
	v.see(fmt.Sprintf("document.title == %q", title))
}

func (v *shopper) run(statements string) {
	v.t.Helper()
	browserValue[bool](v.t, v.tab, statements+"; true")
}

// leaveBy clicks a link or a button that leads to another page. The browser may leave the page before it has replied,
// and then reports an error instead. So the caller must wait for the next page to know that the click has worked.
func (v *shopper) leaveBy(selector string) {
	v.t.Helper()
	tab, cancel := context.WithTimeout(v.tab, browser.Wait)
	defer cancel()
	_, err := chromedp.Run(tab, chromedp.Evaluate[bool](fmt.Sprintf("document.querySelector(%q).click(); true", selector)))
	if reply, ok := errors.AsType[*cdproto.Error](err); ok && reply.Message == "Inspected target navigated or closed" {
		return
	}
	must(v.t, err)
}

// result returns the value of an expression that may await.
func (v *shopper) result(expression string) string {
	v.t.Helper()
	v.run("window.result = null; (async () => { window.result = String(" + expression + ") })()")
	v.see("window.result != null")
	return browserValue[string](v.t, v.tab, "window.result")
}

func (v *shopper) enter() (pictures int) {
	v.t.Helper()
	browserOpen(v.t, v.tab, v.www)
	v.seeTitle("shop")
	return browserValue[int](v.t, v.tab, "[...document.images].filter(i => i.naturalWidth == 8).length")
}

func (v *shopper) enterWithAllPictures() {
	v.t.Helper()
	if n := v.enter(); n != shopPictures {
		v.t.Errorf("%d of %d pictures have arrived", n, shopPictures)
	}
}

func (v *shopper) fillCart() {
	v.t.Helper()
	if v.result("await addToCart()") != "true" {
		v.t.Error("the call to api has failed")
	}
}

func (v *shopper) fillForm() {
	v.t.Helper()
	v.leaveBy("a")
	v.seeTitle("checkout")
	must(v.t, chromedp.Do(v.tab, chromedp.SendKeys("input", shopperName)))
}

// submit sends the form on the page. If an uncleared shopper is refused, it does as the refusal says, once.
func (v *shopper) submit(from, to string) {
	v.t.Helper()
	const offersBack = `document.querySelector("button:not([hidden])")?.textContent == "Go back"`
	v.leaveBy("button")
	v.see(fmt.Sprintf("document.title == %q || %s", to, offersBack))
	if !browserValue[bool](v.t, v.tab, offersBack) {
		return
	}
	if v.cleared {
		v.t.Errorf("the form of a cleared shopper was refused at %s", from)
	}
	v.cleared = true
	v.leaveBy("button")
	v.seeTitle(from)
	v.leaveBy("button")
	v.seeTitle(to)
}

// steps returns a purchase, after the first page.
func (v *shopper) steps() []func() {
	return []func(){v.fillCart, v.fillForm, func() { v.submit("checkout", "payment") }, func() { v.submit("payment", "thanks") }}
}

func do(steps []func()) {
	for _, step := range steps {
		step()
	}
}

// crawl checks what a client without JavaScript gets at each node. In a flood it may be told to come back.
func (s *shop) crawl(t *testing.T, flooded bool) {
	for node := range s.nodes {
		r := s.get(node, "www.shop.example", "198.51.100.1", "/", navigationHeader)
		served := r.status == http.StatusOK && strings.Contains(r.body, "Check out")
		deferred := r.status == http.StatusTooManyRequests && r.header.Get("Retry-After") != "" && r.header.Get("Cache-Control") == "no-store"
		if !served && !(flooded && deferred) {
			t.Errorf("the crawler got %v", r)
		}
	}
}

func TestShoppersFinishTheCheckout(t *testing.T) {
	browser, s := startBrowser(t), startShop(t, "1h")
	// Each phase lets ten shoppers buy, one after another.
	phase := func(name string, buy func(v *shopper, i int)) {
		t.Run(name, func(t *testing.T) {
			before := s.orders.Load()
			for i := range shoppers {
				buy(s.newShopper(t, browser), i)
			}
			if got := s.orders.Load() - before; got != shoppers {
				t.Errorf("the shop got %d orders, want %d", got, shoppers)
			}
		})
	}
	phase("in calm", func(v *shopper, _ int) {
		v.enterWithAllPictures()
		do(v.steps())
		s.crawl(v.t, false)
		if v.cleared || browserValue[string](v.t, v.tab, "document.cookie") != "" {
			v.t.Error("a shopper was challenged")
		}
	})
	phase("arrived before the flood", func(v *shopper, i int) {
		s.awaitCalm()
		v.enterWithAllPictures()
		steps := v.steps()
		done := i % len(steps) // the flood finds a shopper at each step
		do(steps[:done])
		defer s.flood()()
		s.awaitRefusals(100)
		do(steps[done:])
	})
	phase("as the flood starts", func(v *shopper, i int) {
		s.awaitCalm()
		defer s.flood()()
		must(v.t, rig.Sleep(v.t.Context(), time.Duration(i)*40*time.Millisecond))
		v.t.Logf("%d of %d pictures have arrived", v.enter(), shopPictures)
		s.crawl(v.t, true)
		do(v.steps())
	})
	defer s.flood()()
	s.awaitRefusals(500)
	phase("in the middle of a flood", func(v *shopper, _ int) {
		v.enterWithAllPictures()
		v.cleared = true
		do(v.steps())
		s.crawl(v.t, true)
	})
}

func TestAnOpenApplicationStaysClearedBeyondTheTTL(t *testing.T) {
	browser, s := startBrowser(t), startShop(t, "10s")
	v := s.newShopper(t, browser)
	v.enter()
	defer s.flood()()
	s.awaitRefusals(100)
	for range 50 {
		v.fillCart()
		must(t, rig.Sleep(t.Context(), 400*time.Millisecond))
	}
	if n := v.result("imports"); n != "1" {
		t.Errorf("the application had to get a clearance %s times, want once", n)
	}
}

func TestAShopperWhoScrollsPastRefusedPicturesGetsTheNextPageAtOnce(t *testing.T) {
	browser, s := startBrowser(t), startShop(t, "1h")
	v := s.newShopper(t, browser)
	v.enter()
	defer s.flood()()
	s.awaitRefusals(300)
	var paused atomic.Bool // the flood comes through a trusted peer, so only the browser can be paused
	stop := s.repeat(2, func(int) {
		if n, _ := s.nodes[0].Metrics().Sum("budget_gate_connections_paused"); n > 0 {
			paused.Store(true)
		}
	})
	defer stop()
	began := time.Now()
	// These exceed even the large burst, which the flood takes away only if the machine is fast enough.
	v.result(`await Promise.all(Array.from({length: 108}, (_, i) => fetch("/more/" + i)))`)
	browserOpen(t, v.tab, v.www+"/plain")
	v.seeTitle("plain")
	if paused.Load() {
		t.Errorf("the shopper's connection was paused, and the next page came after %v", time.Since(began))
	}
}

func TestABrowserIsClearedOnlyForTheLineOfItsHost(t *testing.T) {
	browser, s := startBrowser(t), startShop(t, "1h")
	v := s.newShopper(t, browser)
	// The script is empty for a visitor who is cleared already.
	cleared := func() bool { return v.result(`await (await fetch("/.well-known/subak/clear.js")).text()`) == "" }
	for _, c := range []struct {
		host string
		want bool
	}{
		{"own.shop.example", false}, {"www.shop.example", false}, {"static.shop.example", true}, {"own.shop.example", true},
		{suffixHost, false}, {suffixHost, true}, // the browser rejects the cookie for co.uk, and keeps the host's own
	} {
		browserOpen(t, v.tab, s.url(0, c.host)+"/plain")
		if got := cleared(); got != c.want {
			t.Errorf("%s: cleared is %v, want %v", c.host, got, c.want)
		}
		v.result(`typeof await import("/.well-known/subak/clear.js")`)
	}
}

// solve returns the Cookie header of a client that has solved the challenge of a flooded host.
func (s *shop) solve(host, address string) string {
	var r guestResponse
	s.fleet.Await("a navigation is challenged", func() bool {
		r = s.get(0, host, address, "/", navigationHeader)
		return r.challenged()
	})
	return "Cookie: " + clearance.ProofCookie + "=" + clearance.Solve(guestPuzzle.FindStringSubmatch(r.body)[1])
}

// wholePages loads a page of 20 requests from each address, one a second, and returns how many were whole.
func (s *shop) wholePages(addresses []string) (whole int) {
	for i, address := range addresses {
		cookie, next := s.solve("www.shop.example", address), time.Now().Add(time.Second)
		var requests sync.WaitGroup
		var failed atomic.Bool
		for range 20 {
			requests.Go(func() {
				if s.get(i%len(s.nodes), "www.shop.example", address, "/a.png", cookie).status != http.StatusOK {
					failed.Store(true)
				}
			})
		}
		requests.Wait()
		if !failed.Load() {
			whole++
		}
		must(s.t, rig.Sleep(s.t.Context(), time.Until(next)))
	}
	return whole
}

func TestOneNetworkWithManyCookiesGetsOneShareAndAnOfficeFitsIntoOne(t *testing.T) {
	s := startShop(t, "1h")
	defer s.flood()()
	var office, homes, hosts, cookies []string
	for i := range shoppers {
		office = append(office, "203.0.113.1")
		homes = append(homes, fmt.Sprintf("10.0.%d.1", i))
	}
	if whole := s.wholePages(office); whole != shoppers {
		t.Errorf("an office got %d of %d pages whole", whole, shoppers)
	}
	for i := range 20 {
		hosts = append(hosts, fmt.Sprintf("h%d.shop.example", i))
		cookies = append(cookies, s.solve(hosts[i], "192.0.2.1"))
	}
	defer s.repeat(8*len(cookies), func(n int) {
		i := n % len(cookies)
		s.get(n%len(s.nodes), hosts[i], fmt.Sprint("192.0.2.", i), "/a.png", cookies[i])
	})()
	s.awaitRefusals(500)
	if whole := s.wholePages(homes); whole != shoppers {
		t.Errorf("beside 20 cookies of one network, %d of %d pages were whole", whole, shoppers)
	}
}
