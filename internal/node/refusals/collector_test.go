package refusals

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// lastOfTwo returns the collector of a node whose only peer is down, and whose second budget refuses.
// It counts how often the collector looks for peers to ask.
func lastOfTwo(t *testing.T) (c *Collector, collections *int) {
	c = collectorOf(t, true, counts{unitsOf("api", ""): 9, unitsOf("other", ""): 6, unitsOf("other", observe.Refused): 4})
	collections = new(int)
	c.deps.Peers = func() []string {
		*collections++
		return nil
	}
	c.deps.History = func() []api.PastChange { return nil }
	c.deps.Status = func() api.Status {
		return api.Status{
			Members: []api.Member{{Name: "a", Listed: true, Live: true}, {Name: "b", Listed: true}},
			Budgets: []api.Budget{{Name: "api", Unit: "/s"}, {Name: "other", Unit: "/s"}},
		}
	}
	return c, collections
}

func TestAnOverviewChartsTheChosenBudgetOrElseTheOneThatRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := lastOfTwo(t)
		if o := c.Overview(t.Context(), api.OverviewQuery{}); o.Chart != nil || o.Nodes != 1 || o.Missing.String() != "b" {
			t.Errorf("got %+v, want no chart, and b missing", o)
		}
		for chosen, wantAdmitted := range map[string]float64{"api": 9, "": 6, "no-such-budget": 6} {
			chart := c.Overview(t.Context(), api.OverviewQuery{Chart: true, Budget: chosen}).Chart
			if chart == nil || len(chart.Admitted) != 1 || chart.Admitted[0] != wantAdmitted {
				t.Errorf("%q: got %+v, want %v admitted", chosen, chart, wantAdmitted)
			}
		}
	})
}

func TestViewersCauseOneCollectionASecondHoweverManyTheyAre(t *testing.T) {
	for name, view := range map[string]func(*testing.T, *Collector){
		"overview": func(t *testing.T, c *Collector) { c.Overview(t.Context(), api.OverviewQuery{}) },
		"keys":     func(t *testing.T, c *Collector) { c.OfKey(t.Context(), "each", time.Now().String()) },
		"matches":  func(t *testing.T, c *Collector) { c.Matches(t.Context(), overview.Position{}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, collections := lastOfTwo(t)
			for range 30 {
				view(t, c)
				time.Sleep(100 * time.Millisecond)
			}
			if *collections != 3 {
				t.Errorf("%s: %d collections in 3 s", name, *collections)
			}
		})
	}
}

func TestTheLastNotableRefusalsAreNamedForFiveMinutesWhileTheirLimitExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := collectorOf(t, true, nil)
		s := newScript(time.Now())
		c.recorder = s.recorder
		expectAfter := func(steps int, traffic counts, limit string, seconds int) {
			t.Helper()
			for range steps {
				time.Sleep(overview.Step)
				s.pass(overview.Step, traffic)
				c.step(s.now)
			}
			if r := c.report(question{}); r.Latest.Name != limit || r.LatestSeconds != seconds {
				t.Errorf("got %q %d s ago, want %q %d s ago", r.Latest.Name, r.LatestSeconds, limit, seconds)
			}
		}
		rare := counts{unitsOf("other", ""): 1000, unitsOf("other", observe.Refused): 1}
		expectAfter(1, counts{unitsOf("api", observe.Refused): 50}, "api", 2)
		expectAfter(1, counts{refusalsOf("each"): 5}, "each", 2)
		expectAfter(overview.Steps-1, rare, "each", 300)
		expectAfter(1, rare, "", 0)

		expectAfter(1, counts{unitsOf("api", observe.Refused): 50}, "api", 2)
		budgets, doc := c.deps.InForce()
		c.deps.InForce = func() (gate.Budgets, *epoch.Document) { return budgets[1:], doc }
		expectAfter(0, nil, "", 0)
	})
}

func TestAKeyShowsItsRefusalsAlthoughTheOverviewOmitsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		traffic := counts{refusalsOf("each"): 5000}
		for key := range uint64(api.RefusedKeysMax) {
			traffic[refusalsOfKey("each", key+1)] = 100
		}
		c := collectorOf(t, true, traffic)
		c.deps.Peers, c.deps.Status = func() []string { return nil }, func() api.Status { return api.Status{} }
		if got := c.OfKey(t.Context(), "each", api.Fingerprint("each", api.RefusedKeysMax)); len(got) != 1 || got[0] != "100/s, at a" {
			t.Errorf("got %q", got)
		}
		if cells := c.report(question{Subject: overview.Subject{Kind: api.OfKeyLimit, Name: "each"}}).Cells; len(cells) != keysReported+1 {
			t.Errorf("the report for a chart has %d cells", len(cells))
		}
	})
}
