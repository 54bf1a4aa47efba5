//go:build slow

package web

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/model/api"
)

// overloads is a list of overloaded budgets or flooded keys that a test can replace.
type overloads struct {
	someKeys
	list atomic.Pointer[[]api.Overloaded]
}

func (o *overloads) set(list ...api.Overloaded) { o.list.Store(&list) }

func (o *overloads) collect(context.Context, string) api.Overload {
	return api.Overload{Seconds: 60, Nodes: 1, Missing: []string{"syd"}, List: *o.list.Load()}
}

func (o *overloads) MostRefused(ctx context.Context, name string, top int) (api.RefusedKeys, error) {
	all, err := o.someKeys.MostRefused(ctx, name, top)
	all.Floods = new(o.collect(ctx, ""))
	return all, err
}

func overloaded(name string, cleared, uncleared api.Rates) api.Overloaded {
	o := api.Overloaded{Name: name, Unit: "/s", Limit: 100, Rates: cleared, Classes: []api.ClassRates{{Name: "cleared", Rates: cleared}, {Name: "uncleared", Rates: uncleared}}}
	o.Add(uncleared)
	o.Nodes = []api.NodeRates{{Name: "fra", Rates: o.Rates, Classes: o.Classes}}
	return o
}

func testItOpensOnTheAttackedBudgetAndKeepsAChoice(t *testing.T, b *browser) {
	sc, _ := thousand()
	var o overloads
	bursts := overloaded("b900", api.Rates{Admitted: 0.009, Refused: 0.041}, api.Rates{})
	o.set(bursts)
	b.url = "http://" + serve(t, Config{Overload: o.collect}, &scripted{scene: sc, paused: true, ready: true}).Addr() + "/"
	b.open()
	b.waitForText("#plot-title", "b900")
	b.waitForText("#verdict-line", "cleared: 82\u00a0% refused in the last minute")
	b.waitForText("#say", "requests are refused in b900")
	b.waitForText("#overload", "No answer from syd")

	worse := overloaded("b950", api.Rates{Admitted: 10}, api.Rates{Admitted: 90, Refused: 900})
	o.set(worse, bursts)
	b.waitForText("#plot-title", "b950")
	b.do(chromedp.Click(`#overload .budget[title="b900"]`))
	o.set(overloaded("b990", api.Rates{}, api.Rates{Refused: 9000}), worse, bursts)
	b.waitForText("#overload", "b990")
	if got := b.text("#plot-title") + b.text("#overload h3"); got != "b900: shares and demandb900" {
		t.Errorf("the page left the chosen budget: %s", got)
	}
	b.expectNoErrors()
}

func testItOpensOnABudgetThatOnlyOlderNodesRefuse(t *testing.T, b *browser) {
	sc, _ := thousand()
	edit := func(s *api.Status) { s.Budgets[100].SumRefused, s.Budgets[800].SumRefused = 20, 2000 }
	b.url = "http://" + serve(t, Config{}, &scripted{scene: sc, paused: true, ready: true, edit: edit}).Addr() + "/"
	b.open()
	if got := b.text("#plot-title"); !strings.HasPrefix(got, "b800") {
		t.Errorf("the page opens on %s", got)
	}
}

func testItOpensOnTheFloodedDomainAndKeepsAChoice(t *testing.T, b *browser) {
	domain := func(host string, refused float64) api.Overloaded {
		o := overloaded("site", api.Rates{Admitted: 30}, api.Rates{Admitted: 70, Refused: refused})
		o.Title, o.Fingerprint = host, fmt.Sprint("fp:", refused)
		return o
	}
	long := "www" + strings.Repeat(".abcdefghi", 25)
	var o overloads
	o.set(domain(hostileName, 930), domain(long, 50))
	setUpDashboard(t, b, fiveCities(), Config{Keys: &o}, func(s *api.Status) {
		s.Budgets, s.Keys = nil, &api.KeyCounter{Limits: []api.KeyLimitCount{{Name: "site"}}}
	})
	b.do(chromedp.Navigate(b.url))
	b.waitForText("#verdict-line", hostileName+": 100/s admitted, limit 100/s; 930/s refused · cleared: all served, uncleared: 93\u00a0% refused")
	b.waitForText("#floods", "fra")
	b.wait(`document.title.startsWith('!')`)
	if n := evaluate[int](b, `document.querySelectorAll('main img').length`); n != 0 {
		t.Errorf("a host became %d elements", n)
	}
	b.do(chromedp.Click("#floods .budget:last-child"))
	b.size(360, 740, true)
	b.expectNoOverflow()
	o.set(domain("new.example", 9000))
	b.waitForText("#floods", "new.example")
	if got := b.text("#floods h3"); got != long {
		t.Errorf("the page left the chosen domain for %s", got)
	}
	b.expectNoErrors()
}
