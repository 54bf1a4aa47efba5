//go:build slow

package web

import (
	"context"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/subak-io/subak/internal/model/api"
)

// look checks that the page fits a phone, and saves pictures at that width and at a desktop's.
func (b *browser) look(name string) {
	b.t.Helper()
	b.screenshot(name)
	b.size(360, 740, true)
	b.wait(`[...document.querySelectorAll('.plot > svg, .flow > svg')].every((s) => !s.checkVisibility() || s.width.baseVal.value < 360)`)
	b.expectNoOverflow()
	b.screenshot(name + "-phone")
	b.size(1280, 900, false)
}

// run runs JavaScript statements in the page.
func (b *browser) run(statements string) {
	b.t.Helper()
	evaluate[bool](b, "(() => {"+statements+"; return true; })()")
}

func testEveryLimitIsOnTheFirstScreen(t *testing.T, b *browser) {
	const terms = "5/s per host; keys with their own limits: 9"
	setUpDashboard(t, b, fiveCities(), Config{Keys: someKeys{}}, func(s *api.Status) {
		s.Keys = &api.KeyCounter{Limits: []api.KeyLimitCount{{Name: "site", Terms: terms}}}
	})
	b.size(360, 740, true)
	b.open()
	b.waitForText("#limits", "budget origin limit 20,000/s\nkey limit site "+terms)
	b.waitForText("#node-share", "is this node's share of the 20,000/s of origin")
	if bottom := evaluate[float64](b, `document.querySelector('#limits').getBoundingClientRect().bottom`); bottom > 740 {
		t.Errorf("the limits end at %.0f px, below the first screen", bottom)
	}
	b.expectNoErrors()
}

// classedKey has one key, of which only the reserve of a class is left.
type classedKey struct {
	someKeys
	blocked atomic.Bool
}

func (c *classedKey) Show(context.Context, api.KeyRequest) (api.Key, error) {
	k := api.Key{Name: "site", Fingerprint: "fp:1", Address: "shop.example", Limit: "10/s", Source: "default", Amounts: []api.KeyAmount{{Amount: "10/s", Left: 6, Most: 10}}}
	if c.blocked.Load() {
		k.Limit, k.Source = "blocked", "override"
	}
	return k, nil
}

func (c *classedKey) Change(_ context.Context, action api.KeyAction, _ api.KeyRequest) (api.KeyChange, error) {
	c.blocked.Store(action == api.KeyBlock)
	return api.KeyChange{Changed: true, Nodes: 1}, nil
}

func openClassedKey(t *testing.T, b *browser) {
	refusals := func(_ context.Context, limit, fingerprint string) []string {
		return []string{fmt.Sprintf("90/s of class uncleared, at %s %s", limit, fingerprint)}
	}
	setUpDashboard(t, b, fiveCities(), Config{Keys: &classedKey{}, KeyRefusals: refusals}, func(s *api.Status) { s.Keys = &api.KeyCounter{} })
	b.open()
	b.do(chromedp.Click("#keys tbody button"), chromedp.WaitVisible("#key-why"))
}

func testAKeyWithQuotaLeftShowsItsRefusedClass(t *testing.T, b *browser) {
	openClassedKey(t, b)
	b.waitForText("#key-why", "Refused in the last seconds: 90/s of class uncleared, at site fp:1.")
	b.expectNoErrors()
}

func testTheLoansFollowTheFloodWhileThePageIsInUse(t *testing.T, b *browser) {
	sc := fiveCities()
	sc.budgets = []string{"origin", "search"}
	r := &refusing{status: sc.at(0)}
	r.set()
	setUpDashboard(t, b, sc, Config{Overview: r.overview}, func(s *api.Status) { s.Budgets[0].Loans = nil })
	b.open()
	b.clickCell("lon", "uncleared")
	b.waitForText("#explain-body", "Budget origin")
	r.set(refusedBy("search", 50))
	b.waitForText("#flow-title", "Loans of budget search")
	b.waitForText("#members", "lends")
	b.waitForText("#explain-body", "Budget origin")
	if evaluate[bool](b, `!!document.querySelector('#heat [aria-pressed="true"]')`) {
		t.Error("a cell of search is marked as the one that is explained")
	}
	b.look("web-follow")
	b.expectNoErrors()
}

func testEveryFailedSignInSaysSoAndKeepsTheForm(t *testing.T, b *browser) {
	const good, refused = "grüße-€", "This token is not accepted."
	setUpDashboard(t, b, fiveCities(), Config{Tokens: Tokens{Admin: []string{good}}}, nil)
	paste := func(token string) {
		b.do(chromedp.WaitVisible("#token"))
		b.run(fmt.Sprintf("document.querySelector('#token').value = %q; document.querySelector('#login-form').requestSubmit()", token))
	}
	b.do(chromedp.Navigate(b.url))
	for token, want := range map[string]string{"“" + good + "”": refused, "a\x00b": refused, "a\x01b": refused, strings.Repeat("x", 4*headerBytesMax): "Cannot sign in: "} {
		paste(token)
		b.waitForText("#login-error", want)
		if want == refused {
			b.look("web-token")
		}
		b.do(chromedp.Reload())
	}
	paste(good)
	b.waitForText("#link", "Live")
	b.do(chromedp.Click("#sign-out"))
	b.wait(`document.title === 'Subak'`)
	b.expectNoErrors("401", "431", "ERR_CONNECTION_RESET")
}

func testAFreezeIsNotUndoneByASecondOne(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{SampleEvery: 100 * time.Millisecond}, nil)
	b.open()
	for _, step := range []struct {
		frozen bool
		next   string // the button's label afterwards
	}{{true, "Unfreeze"}, {false, "Freeze"}} {
		b.do(chromedp.Click("#freeze"), chromedp.WaitVisible("#confirm-yes"))
		backend.set(func(s *scripted) { s.frozen = step.frozen }) // somebody else is faster
		b.waitForText("#freeze", step.next)
		b.do(chromedp.Click("#confirm-yes"), chromedp.WaitNotVisible("#confirm"))
		if got := backend.Status().Frozen; got != step.frozen {
			t.Fatalf("frozen is %v, want %v", got, step.frozen)
		}
		b.look("web-" + strings.ToLower(step.next))
	}
	b.expectNoErrors()
}

func testAHiddenTabHasACurrentTitle(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{SampleEvery: 100 * time.Millisecond}, nil)
	b.open()
	b.wait(`document.title === '! ams · Subak'`)
	// A headless browser hides no tab. The faster clock shortens the wait for the next overview.
	b.run(`Object.defineProperty(document, 'hidden', { value: true });
		const now = performance.now.bind(performance);
		performance.now = () => 10 * now()`)
	backend.set(func(s *scripted) { s.edit = func(st *api.Status) { st.Budgets[0].SumShare = 21000 } })
	b.wait(`document.title === '✗ ams · Subak'`)
	b.expectNoErrors()
}

func testTheFocusOutlastsItsElement(t *testing.T, b *browser) {
	openClassedKey(t, b)
	press := func(selector string) { b.do(chromedp.Focus(selector), chromedp.KeyEvent(kb.Enter)) }
	expectFocus := func(selector string) {
		t.Helper()
		b.wait(fmt.Sprintf("document.activeElement === document.querySelector(%q)", selector))
	}
	const setLimit, refresh = `#key-set [type="submit"]`, "#explain-body button"
	b.do(chromedp.SendKeys("#key-amount", "5/s"))
	press(setLimit)
	b.waitForText("#key-done", "In force")
	expectFocus(setLimit)
	press("#key-block")
	press("#key-confirm-yes")
	b.waitForText("#key-why", "blocked")
	expectFocus("#key-actions :has(> #key-block)")
	press("#key-close")
	expectFocus("#keys-panel")

	b.clickCell("lon", "uncleared")
	b.do(chromedp.WaitVisible(refresh))
	b.run(`document.querySelector('#explain-body .words').id = 'before'`)
	press(refresh)
	b.wait(`!document.querySelector('#before')`)
	expectFocus(refresh)
	b.expectNoErrors()
}

func testSimilarNamesAreShownWhole(t *testing.T, b *browser) {
	sc := fiveCities()
	for i, place := range []string{"east-1", "east-2", "west-1", "west-2", "north-1"} {
		sc.nodes[i] = "subak-production-eu-" + place + "-edge"
	}
	sc.classes = []string{"customers_with_a_contract_gold", "customers_with_a_contract_silver"}
	sc.budgets = []string{"checkout_service_production_europe_reads", "checkout_service_production_europe_writes"}
	setUpDashboard(t, b, sc, Config{}, nil)
	b.open()
	b.look("web-names")
	for _, width := range []int64{360, 1280} {
		b.size(width, 900, false)
		b.wait(`Math.abs(document.querySelector('#flow svg').width.baseVal.value - document.querySelector('#flow').clientWidth) < 1`)
		cut := evaluate[string](b, `(() => {
			const frame = document.querySelector('#flow svg').getBoundingClientRect();
			const isOutside = ({ left, right }) => left < frame.left || right > frame.right;
			return [
				...[...document.querySelectorAll('.flow-name')].filter((e) => e.textContent.includes('…') || isOutside(e.getBoundingClientRect())),
				...[...document.querySelectorAll('#whoami, .budget-name, #heat th, .where, #members th')].filter((e) => e.scrollWidth > e.clientWidth + 1),
			].map((e) => e.textContent).join();
		})()`)
		if cut != "" {
			t.Errorf("at %d px, these names are cut: %s", width, cut)
		}
	}
	b.expectNoErrors()
}

func testAStalePageIsLegibleAndInPlainWords(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{SampleEvery: 100 * time.Millisecond}, nil)
	node, err := url.Parse(b.url)
	if err != nil {
		t.Fatal(err)
	}
	network := httptest.NewServer(httputil.NewSingleHostReverseProxy(node))
	defer network.Close()
	b.url = network.URL
	b.open()
	_ = network.Config.Close() // unlike a stop, this tells the page nothing
	b.waitForText("#lost", "Connection lost: the node cannot be reached; last data")
	b.waitForText("#headline", "Last known: This node reports no fault")
	b.clickCell("lon", "uncleared")
	b.waitForText("#explain-body", "No explanation: the node cannot be reached")
	if faded := evaluate[string](b, `[...document.querySelectorAll('body, main, main > *, .panel')].filter((e) => getComputedStyle(e).opacity < 1).map((e) => e.tagName).join()`); faded != "" {
		t.Errorf("these lose contrast: %s", faded)
	}
	b.look("web-stale")
	b.expectNoErrors("net::ERR_")
}
