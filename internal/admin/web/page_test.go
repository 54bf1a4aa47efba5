package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/model/api"
)

// thousand returns a scripted cluster with 1000 budgets under normal load, and a function that
// edits its status to put one budget over its limit.
func thousand() (scene, func(*api.Status)) {
	s := scene{nodes: []string{"ams", "fra"}, classes: []string{"all"}, limit: 100}
	for i := range 1000 {
		s.budgets = append(s.budgets, fmt.Sprintf("b%03d", i))
	}
	return s, func(st *api.Status) { st.Budgets[777].SumShare = 150 }
}

func TestAPageListsAFewBudgetsAndSumsUpAll(t *testing.T) {
	sc, edit := thousand()
	s := serve(t, Config{}, &scripted{scene: sc, paused: true, edit: edit})
	c, err := api.NewClient(api.ClientConfig{Address: s.Addr(), Timeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for want, q := range map[string]api.PageQuery{
		"":                {},
		"b998 b999":       {Offset: 998, Limit: 5},
		"b777":            {Urgent: true, Limit: 1},
		"b510 b511 b004+": {Match: "b51", Limit: 2, Budget: "b004"},
		"b000 b001+":      {Limit: 2, Budget: "b001"},
		"b002+":           {Offset: 5000, Limit: 1<<63 - 1, Budget: "b002"},
	} {
		page, err := c.Page(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, b := range page.Budgets {
			names = append(names, b.Name+strings.Repeat("+", len(b.Cells)/2))
		}
		if got := strings.Join(names, " "); got != want || page.Summary.Budgets != 1000 || page.Summary.Over.String() != "b777" {
			t.Errorf("%+v lists %q with %+v, want %q", q, got, page.Summary, want)
		}
	}
	if whole, err := c.Status(t.Context()); err != nil || whole.Summary != nil || len(whole.Budgets[999].Cells) != 2 {
		t.Errorf("the status without a limit is not whole: %v", err)
	}
	for _, query := range []string{"limit=-1", "limit=x", "offset=3", "limit=1&order=size"} {
		resp, err := http.Get("http://" + s.Addr() + "/v1/status?" + query)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s gets %d, want 400", query, resp.StatusCode)
		}
	}
}

func testAThousandBudgetsComeInPages(t *testing.T, b *browser) {
	sc, edit := thousand()
	b.url = "http://" + serve(t, Config{}, &scripted{scene: sc, paused: true, ready: true, edit: edit}).Addr() + "/"
	b.open()
	b.waitForText("#budgets-range", "1 to 24 of 1,000")
	b.waitForText("#verdict-line", "Over budget: b777")
	b.do(chromedp.Click("#budgets-next"))
	b.waitForText("#budgets", "b024")
	b.screenshot("web-pages")
	b.do(chromedp.SendKeys("#budgets-match", "b99"))
	b.waitForText("#budgets-range", "1 to 10 of 10")
	b.do(chromedp.Click("#budgets button:last-child"))
	b.waitForText("#plot-title", "b999")
	b.size(360, 740, true)
	b.wait(`document.querySelector('#plot svg').getBoundingClientRect().width < 360`)
	b.expectNoOverflow()
	b.expectNoErrors()
}

func testLabelsAreApartAndViewsHaveNoHashes(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, func(s *api.Status) {
		s.Budgets[0].Loans = []api.Loan{{From: "ams", To: "lon", Amount: 900}, {From: "ams", To: "nyc", Amount: 800}, {From: "fra", To: "lon", Amount: 850}, {From: "fra", To: "nyc", Amount: 500}}
	})
	b.open()
	if !evaluate[bool](b, `(() => {
		const boxes = [...document.querySelectorAll('.flow-band-label')].map((n) => n.getBoundingClientRect());
		return boxes.length > 1 && boxes.every((p, i) => boxes.slice(0, i).every((q) => p.bottom <= q.top || q.bottom <= p.top));
	})()`) {
		t.Error("the labels of loans overprint, or are missing")
	}
	if got := b.text("#members"); strings.Contains(got, "4be17c09") {
		t.Errorf("digests differ from moment to moment while views agree, and are shown:\n%s", got)
	}
	b.expectNoErrors()
}
