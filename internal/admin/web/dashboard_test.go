//go:build slow

package web

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/subak-io/subak/internal/model/api"
)

// setUpDashboard starts a server with five minutes of history and points the browser at it. The
// scripted backend is paused, so that the figures stay constant.
func setUpDashboard(t *testing.T, b *browser, sc scene, cfg Config, edit func(*api.Status)) *scripted {
	t.Helper()
	backend := &scripted{scene: sc, sec: 300, paused: true, ready: true, edit: edit}
	cfg.Listen = "127.0.0.1:0"
	s, err := New(cfg, backend)
	if err != nil {
		t.Fatal(err)
	}
	prefill(s, backend)
	run(t, s)
	b.url = "http://" + s.Addr() + "/"
	return backend
}

// TestDashboard drives the dashboard in Chromium, with one shared tab and a new server for each
// subtest.
func TestDashboard(t *testing.T) {
	b := startBrowser(t)
	for _, c := range []struct {
		name string
		test func(*testing.T, *browser)
	}{
		{"the dashboard shows the cluster", testTheDashboardShowsTheCluster},
		{"the first screen is full, and has the nodes and their loans", testTheFirstScreenIsFullAndHasTheNodesAndTheirLoans},
		{"empty charts are hidden", testEmptyChartsAreHidden},
		{"no spike flattens the other lines", testNoSpikeFlattensTheOtherLines},
		{"the past stays, or is marked as unknown", testThePastStaysOrIsMarkedAsUnknown},
		{"refused keys are listed", testRefusedKeysAreListed},
		{"a cell explains itself", testACellExplainsItself},
		{"steering shows backends and flows", testSteeringShowsBackendsAndFlows},
		{"figures show under the pointer and the cursor", testFiguresShowUnderThePointerAndTheCursor},
		{"the heat map switches its figure", testTheHeatMapSwitchesItsFigure},
		{"figures are legible on every colour of the scale", testFiguresAreLegibleOnEveryColourOfTheScale},
		{"freeze asks first and shows", testFreezeAsksFirstAndShows},
		{"trouble is reported", testTroubleIsReported},
		{"tenants are listed and explained", testTenantsAreListedAndExplained},
		{"a limit per minute is shown per minute", testALimitPerMinuteIsShownPerMinute},
		{"notices are in the words of the node", testNoticesAreInTheWordsOfTheNode},
		{"it works under a path behind nginx", testTheDashboardWorksUnderAPathBehindNginx},
		{"a change under way is reported", testAChangeUnderWayIsReported},
		{"the silence of the node shows", testALostConnectionIsShown},
		{"the dashboard works with a token", testTheDashboardWorksWithAToken},
		{"off loopback it asks for a token only over TLS", testOffLoopbackTheDashboardAsksForATokenOnlyOverTLS},
		{"a phone needs no sideways scrolling", testAPhoneNeedsNoSidewaysScrolling},
		{"many nodes and budgets stay usable", testManyNodesAndBudgetsStayUsable},
		{"a thousand budgets come in pages", testAThousandBudgetsComeInPages},
		{"it opens on the attacked budget and keeps a choice", testItOpensOnTheAttackedBudgetAndKeepsAChoice},
		{"matches come in pages, and stay text", testMatchesComeInPagesAndStayText},
		{"refused keys stay text", testRefusedKeysStayText},
		{"labels do not overprint, and views have no hashes", testLabelsAreApartAndViewsHaveNoHashes},
		{"every limit is on the first screen", testEveryLimitIsOnTheFirstScreen},
		{"a key with quota left shows its refused class", testAKeyWithQuotaLeftShowsItsRefusedClass},
		{"the loans follow the flood while the page is in use", testTheLoansFollowTheFloodWhileThePageIsInUse},
		{"every failed sign-in says so, and keeps the form", testEveryFailedSignInSaysSoAndKeepsTheForm},
		{"a freeze is not undone by a second one", testAFreezeIsNotUndoneByASecondOne},
		{"a hidden tab has a current title", testAHiddenTabHasACurrentTitle},
		{"the focus outlasts its element", testTheFocusOutlastsItsElement},
		{"similar names are shown whole", testSimilarNamesAreShownWhole},
		{"a stale page is legible, and in plain words", testAStalePageIsLegibleAndInPlainWords},
		{"figures read well", testFiguresReadWell},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, b.blank(t)) })
	}
}

func testTheDashboardShowsTheCluster(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, nil)
	b.open()
	b.wait(`document.querySelector('.line-offered').getAttribute('d').length > 2000`) // wait until the history is plotted

	for _, c := range []struct{ name, selector, want string }{
		{"the overview comes first", "#headline", "Requests are refused in origin."},
		{"readiness has its reason", "#node-facts", "its share is in force"},
		{"the plot has a title", "#plot-title", "origin: shares and arriving traffic"},
		{"the legend has the figures", "#plot-legend", "Limit 20,000/s"},
		{"the axis has a unit", "#plot .axis-title", "per second"},
		{"loans are summed", "#flow-sum", "5,696/s on loan"},
		{"loans name both sides", "#flow", "fra"},
		{"members have an age", "#members", "151\u00a0ms"},
		{"this node's share is explained", "#node-share", "base in force"},
	} {
		t.Log(c.name)
		b.waitForText(c.selector, c.want)
	}
	if got := b.text("#heat tbody tr:last-child th"); got != hostileName {
		t.Errorf("a hostile name reads %q, want it shown as the text it is", got)
	}
	if n := evaluate[int](b, `document.querySelectorAll('img[src="x"]').length`); n != 0 {
		t.Errorf("a hostile name became %d elements", n)
	}
	b.wait(`document.title === '! ams · Subak'`)
	b.expectNoErrors()
}

func testACellExplainsItself(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{}, nil)
	b.open()
	b.clickCell("lon", "uncleared")
	b.wait(`document.querySelectorAll('#explain-body .words li').length === 3`)
	if got := b.text("#explain-title"); got != "Why lon / uncleared?" {
		t.Errorf("the title is %q", got)
	}
	if got := b.text("#explain-body"); !strings.Contains(got, "nothing unused is left in the budget") || !strings.Contains(got, "7,761/s") {
		t.Errorf("the explanation reads %q", got)
	}
	backend.set(func(s *scripted) {
		if got := strings.Join(s.explained, " "); got != "origin|uncleared|lon" {
			t.Errorf("the page asked for %q", got)
		}
	})
	b.scheme("light")
	b.screenshot("web-light")
	b.scheme("dark")
	b.screenshot("web-dark")
	b.size(360, 740, true)
	b.wait(`document.querySelector('#flow svg').getBoundingClientRect().width < 360 && document.querySelector('#plot svg').getBoundingClientRect().width < 360`)
	b.screenshot("web-phone")

	b.do(chromedp.KeyEvent(kb.Escape))
	b.wait(`document.querySelector('#explain-body').innerText.startsWith('Choose a cell')`)
	b.clickCell(hostileName, "confirmed")
	b.wait(`document.querySelector('#explain-title').innerText.includes('onerror')`)
	b.expectNoErrors()
}

func testFiguresShowUnderThePointerAndTheCursor(t *testing.T, b *browser) {
	backend := setUpDashboard(t, b, fiveCities(), Config{SampleEvery: 100 * time.Millisecond}, nil)
	b.open()
	b.do(chromedp.Focus("#plot"), chromedp.KeyEvent(kb.End), chromedp.KeyEvent(kb.ArrowLeft))
	b.wait(`!document.querySelector('#tip').hidden && document.querySelector('#tip').innerText.includes('Arriving: 26,5')`)
	b.do(chromedp.KeyEvent(kb.Escape))
	b.wait(`document.querySelector('#tip').hidden`)

	evaluate[bool](b, `document.querySelector('#heat').scrollIntoView({ block: 'center', behavior: 'instant' }), true`)
	at := evaluate[map[string]float64](b, `(({ x, y }) => ({ x, y }))(document.querySelector('#heat .cell').getBoundingClientRect())`)
	b.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, at["x"]+9, at["y"]+9))
	b.wait(`!document.querySelector('#tip').hidden && document.querySelector('#tip').innerText.startsWith('ams / confirmed')`)
	// The tooltip must stay visible while new data arrives.
	backend.set(func(s *scripted) { s.paused = false })
	first := b.text("#plot-legend")
	b.wait("document.querySelector('#plot-legend').innerText !== " + strconv.Quote(first))
	if evaluate[bool](b, `document.querySelector('#tip').hidden`) {
		t.Error("fresh data hid the tip under the pointer")
	}
	b.expectNoErrors()
}

func testTheHeatMapSwitchesItsFigure(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, nil)
	b.open()
	cell := `#heat .cell[aria-label^="lon / uncleared"]`
	for _, c := range []struct{ metric, want string }{{"offered", "18.0k"}, {"target", "11.2k"}} {
		b.do(chromedp.Click(`#heat-metric [data-value="` + c.metric + `"]`))
		b.wait(`document.querySelector('#heat').dataset.metric === '` + c.metric + `'`)
		if got := b.text(cell); got != c.want {
			t.Errorf("%s of lon / uncleared reads %q, want %q", c.metric, got, c.want)
		}
	}
	b.size(768, 1024, false)
	b.screenshot("web-target-tablet")
	b.do(chromedp.Click(`#heat-order [data-value="high"]`))
	b.wait(`document.querySelector('#heat tbody th').innerText.startsWith('lon')`)
	// Using only the keyboard, focus the table, move between cells and open one.
	b.do(chromedp.Focus(`#heat .cell[tabindex="0"]`), chromedp.KeyEvent(kb.ArrowRight), chromedp.KeyEvent(kb.ArrowLeft), chromedp.KeyEvent(kb.Enter))
	b.wait(`document.querySelectorAll('#explain-body .words li').length === 3`)
	b.expectNoErrors()
}

func testFiguresAreLegibleOnEveryColourOfTheScale(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, nil)
	b.open()
	for _, scheme := range []string{"light", "dark"} {
		b.scheme(scheme)
		worst := evaluate[map[string]float64](b, `(async () => {
			const { paint } = await import('/ui/heat.js');
			const pen = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
			const luminance = (colour) => {
				pen.fillStyle = colour;
				pen.fillRect(0, 0, 1, 1);
				const [r, g, b] = [...pen.getImageData(0, 0, 1, 1).data].map((v) => v / 255).map((v) => (v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4));
				return 0.2126 * r + 0.7152 * g + 0.0722 * b;
			};
			const worst = {};
			const cell = document.querySelector('#heat .cell');
			for (const metric of ['offered', 'target']) {
				document.querySelector('#heat').dataset.metric = metric;
				for (let v = 0; v <= 1.001; v += 0.02) {
					paint(cell, v);
					const style = getComputedStyle(cell);
					const [a, b] = [luminance(style.color), luminance(style.backgroundColor)].sort((x, y) => y - x);
					const contrast = (a + 0.05) / (b + 0.05);
					if (!(contrast >= worst[metric])) worst[metric] = contrast;
				}
			}
			return worst;
		})()`)
		for metric, contrast := range worst {
			t.Logf("%s %s: contrast at least %.2f", scheme, metric, contrast)
			if contrast < 4.2 {
				t.Errorf("%s, %s: contrast falls to %.2f, want 4.2 or more", scheme, metric, contrast)
			}
		}
	}
	b.expectNoErrors()
}

func testManyNodesAndBudgetsStayUsable(t *testing.T, b *browser) {
	setUpDashboard(t, b, largeScene(), Config{}, func(st *api.Status) {
		st.Digests, st.Frozen = 2, true
		st.Members[7].Live = false
		st.Members[7].Gossip = "dead"
		st.Members[7].AgeMillis = 45000
		st.Members[9].Agrees = false
	})
	b.open()
	b.wait(`document.querySelector('.line-offered').getAttribute('d').length > 2000`)
	if n := evaluate[int](b, `document.querySelectorAll('#heat .cell').length`); n != 400 {
		t.Errorf("%d cells, want 400", n)
	}
	if got := b.text("#members tbody tr"); !strings.Contains(got, "pop-007") {
		t.Errorf("the first member is %q, want the one in trouble", got)
	}
	b.screenshot("web-crowd")
	b.do(chromedp.Click(`#budgets button:nth-child(6)`))
	b.wait(`document.querySelector('#plot-title').innerText === 'egress-05: shares and arriving traffic' && document.querySelector('.line-offered').getAttribute('d').length > 2000`)
	if hash := evaluate[string](b, `location.hash`); hash != "#budget=egress-05" {
		t.Errorf("the address ends in %q", hash)
	}
	b.do(chromedp.Reload())
	b.wait(`document.querySelector('#plot-title')?.innerText === 'egress-05: shares and arriving traffic'`)
	b.size(360, 740, true)
	b.wait(`document.querySelector('#flow svg').getBoundingClientRect().width < 360`)
	b.expectNoOverflow()
	b.screenshot("web-crowd-phone")
	b.expectNoErrors()
}

func testALimitPerMinuteIsShownPerMinute(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, func(s *api.Status) { s.Budgets[0].PeriodSeconds = 60 })
	b.open()
	b.waitForText("#plot-legend", "Limit 1,200,000/min")
	b.waitForText("#plot", "per minute")
	b.waitForText("#plot", "1M")
	b.wait(`!/\d\/s\b/.test(document.querySelector('#main').textContent)`)
	b.expectNoErrors()
}

func testFiguresReadWell(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, nil)
	b.open()
	for _, c := range []struct{ call, want string }{
		{`rate(20000, '/s')`, "20,000/s"},
		{`rate(0.35, '/s')`, "0.35/s"},
		{`rate(5242880, 'B/s')`, "5.24\u00a0MB/s"},
		{`shortRate(18000, '/s')`, "18.0k/s"},
		{`shortRate(12, 'B/s')`, "12\u00a0B/s"},
		{`rate(1000, shownUnit({ unit: ' tokens/s', period_s: 60 }))`, "60,000 tokens/min"},
		{`rate(1000, shownUnit({ unit: 'B/s', period_s: 3600 }))`, "3.60\u00a0MB/h"},
		{`rate(10, shownUnit({ unit: '/s', period_s: 10 }))`, "10/s"},
		{`shortRate(1000, ' tokens/min')`, "60.0k/min"},
		{`axisTitle(' tokens/min')`, "tokens per minute"}, {`axisTitle('/s')`, "per second"},
		{`short(0)`, "0"}, {`short(0.01)`, "<0.1"}, {`short(3.14159)`, "3.1"}, {`short(999.4)`, "999"}, {`short(999.6)`, "1.00k"},
		{`short(999600)`, "1.00M"}, {`short(-1500)`, "\u22121.50k"}, {`short(NaN)`, "?"},
		{`trim(20000)`, "20k"}, {`trim(2500)`, "2.5k"}, {`trim(100)`, "100"},
		{`span(240)`, "240\u00a0ms"}, {`span(3200)`, "3.2\u00a0s"}, {`span(61000)`, "1\u00a0min"}, {`span(-1)`, "?"}, {`span(12000000)`, "3\u00a0h 20\u00a0min"},
		{`name('a\u202eb\u0000c')`, "a\u25a1b\u25a1c"}, {`name('')`, "(no name)"}, {`name('edge-europe-1', 8)`, "edge…e-1"}, {`name('x'.repeat(200)).length + ''`, "80"},
		{`ticks(26500, 4).join()`, "0,10000,20000,30000"}, {`ticks(0, 4).join()`, "0,1"}, {`ticks(0.3, 4).join()`, "0,0.1,0.2,0.3"},
		{`names(['a', 'b', 'c', 'd', 'e', 'f'])`, "a, b, c, d and 2 more"},
	} {
		got := evaluate[string](b, `import('/ui/format.js').then(({ axisTitle, rate, shortRate, shownUnit, short, trim, span, name, names, ticks }) => `+c.call+`)`)
		if got != c.want {
			t.Errorf("%s = %q, want %q", c.call, got, c.want)
		}
	}
	b.expectNoErrors()
}
