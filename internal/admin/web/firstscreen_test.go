//go:build slow

package web

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// charting returns a configuration whose overview has a flood at fra, and the chart that set was last given.
func charting() (cfg Config, set func(api.Chart)) {
	r := &refusing{status: fiveCities().at(0)}
	r.set(refusedBy("origin", 50))
	var chart atomic.Pointer[api.Chart]
	cfg.Overview = func(ctx context.Context, q api.OverviewQuery) api.Overview {
		o := r.overview(ctx, q)
		o.Chart = new(*chart.Load())
		return o
	}
	return cfg, func(c api.Chart) {
		c.Kind, c.Name, c.Unit, c.StepSeconds = api.OfBudget, "origin", "/s", int(overview.Step.Seconds())
		chart.Store(&c)
	}
}

// steady is a minute of one rate.
func steady(rate float64) []float64 { return slices.Repeat([]float64{rate}, 30) }

func testTheFirstScreenIsFullAndHasTheNodesAndTheirLoans(t *testing.T, b *browser) {
	cfg, set := charting()
	set(api.Chart{Admitted: steady(20000), Refused: steady(5000)})
	setUpDashboard(t, b, fiveCities(), cfg, nil)
	b.size(1366, 768, false)
	b.open()
	b.wait(`document.querySelector('#chart svg') && document.querySelector('#flow svg')`)
	b.screenshot("first-screen")
	for _, part := range []string{"#refusals", "#chart svg", "#members tbody tr:last-child", "#flow svg"} {
		if bottom := evaluate[float64](b, `document.querySelector('`+part+`').getBoundingClientRect().bottom`); bottom > 768 {
			t.Errorf("%s ends at %.0f px, below the first screen", part, bottom)
		}
	}
	empty := evaluate[float64](b, `(() => {
		let all = 0, empty = 0;
		for (let y = document.querySelector('.lead').getBoundingClientRect().bottom; y < innerHeight; y += 5) {
			for (let x = 20; x < innerWidth - 40; x += 5, all++) empty += !document.elementFromPoint(x, y).closest('.panel, .tile');
		}
		return empty / all;
	})()`)
	if empty > 0.1 {
		t.Errorf("%.0f %% of the first screen is empty", 100*empty)
	}
	if got := b.text("#members"); !strings.Contains(got, "lends") || !strings.Contains(got, "borrows") {
		t.Errorf("the nodes lack their loans: %s", got)
	}
	b.expectNoErrors()
}

func testEmptyChartsAreHidden(t *testing.T, b *browser) {
	cfg, set := charting()
	set(api.Chart{Admitted: steady(0), Refused: steady(0)})
	idle := func(s *api.Status) { s.Budgets[0].SumOffered, s.Budgets[0].Loans = 0, nil }
	b.url = "http://" + serve(t, cfg, &scripted{scene: fiveCities(), paused: true, ready: true, edit: idle}).Addr() + "/" // without a history
	b.open()
	for _, panel := range []string{"#chart-panel", ".flow-panel", ".plot-panel"} {
		if !evaluate[bool](b, `document.querySelector('`+panel+`').hidden`) {
			t.Errorf("%s is shown", panel)
		}
	}
	set(api.Chart{Admitted: steady(1), Refused: steady(0)})
	b.wait(`document.querySelector('#chart svg').checkVisibility()`)
	b.expectNoErrors()
}

func testNoSpikeFlattensTheOtherLines(t *testing.T, b *browser) {
	cfg, set := charting()
	set(api.Chart{Admitted: steady(20000), Refused: append(steady(0)[1:], 5e6)})
	setUpDashboard(t, b, fiveCities(), cfg, func(s *api.Status) { s.Budgets[0].SumOffered = 5e6 })
	b.open()
	for plot, area := range map[string]string{"#chart": ".area-admitted", "#plot": ".area-share"} {
		b.wait(`document.querySelector('` + plot + ` ` + area + `').getAttribute('d').length > 200`)
		if part := evaluate[float64](b, `document.querySelector('`+plot+` `+area+`').getBBox().height / document.querySelector('`+plot+`').clientHeight`); part < 0.25 {
			t.Errorf("%s takes %.0f %% of the height", area, 100*part)
		}
		if got := b.text(plot); !strings.Contains(got, "5,000,000/s") {
			t.Errorf("%s does not name the peak that it cuts off: %s", plot, got)
		}
	}
	b.expectNoErrors()
}

func testThePastStaysOrIsMarkedAsUnknown(t *testing.T, b *browser) {
	cfg, set := charting()
	set(api.Chart{Admitted: steady(15000), Refused: steady(0)})
	setUpDashboard(t, b, fiveCities(), cfg, nil)
	b.open()
	b.wait(`document.querySelector('#chart svg')`)
	oldest := func() string {
		b.do(chromedp.Focus("#chart"), chromedp.KeyEvent(kb.Home))
		return b.text("#tip")
	}
	set(api.Chart{Title: "After the crash", Admitted: steady(3000), Refused: steady(0), Gap: &api.ChartGap{Age: 1, Words: "Partial: lacks syd"}})
	b.waitForText("#chart-title", "After the crash")
	if got := oldest(); !strings.Contains(got, "Admitted: 15,000/s") {
		t.Errorf("a page that has seen the past shows %q", got)
	}
	b.open()
	b.waitForText("#chart", "Partial: lacks syd")
	if got := oldest(); !strings.Contains(got, "Admitted: at least 3,000/s") {
		t.Errorf("a new page shows %q", got)
	}
	// If only the crashed node had traffic, the past is what this node has recorded from gossip, and no line at zero.
	set(api.Chart{Title: "Only syd", Admitted: steady(0), Refused: steady(0), Gap: &api.ChartGap{Words: "Partial: lacks syd"}})
	b.waitForText("#chart-title", "Only syd")
	b.open()
	b.waitForText("#chart", "Partial: lacks syd")
	if got := oldest(); !strings.Contains(got, "Arriving: at least 2") {
		t.Errorf("a new page shows %q", got)
	}
	if line := evaluate[string](b, `document.querySelector('#chart .line-admitted').getAttribute('d')`); line != "" {
		t.Errorf("an unknown past is drawn as %s", line)
	}
	b.expectNoErrors()
}
