package refusals

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/keyadmin"
)

func decidedAt(kind frontend.Kind, budget, cause string) counter {
	return counter{source: frontends, Decision: frontend.Decision{Kind: kind, Frontend: "web", Decision: observe.Decision{Budget: budget, Class: "default", Cause: cause}}}
}

func decidedAtListener(budget, cause string) counter {
	return decidedAt(frontend.Listener, budget, cause)
}

func resultOf(limit, cause string) counter {
	return counter{source: keyResults, Decision: ofLimit(limit, "", cause)}
}

func refusalsOf(limit string) counter {
	return counter{source: keyRefusals, Decision: ofLimit(limit, "", observe.Refused)}
}

func refusalsOfKey(limit string, key uint64) counter {
	return counter{source: keys, Decision: ofLimit(limit, "", observe.Refused), key: key}
}

// collectorOf returns the collector of a node whose counters have just increased at the given rates. It needs virtual time.
func collectorOf(t *testing.T, embedded bool, perSecond counts) *Collector {
	doc := &epoch.Document{Budgets: []epoch.Budget{
		{Name: "api", Unit: "/s"}, {Name: "other", Unit: "/s"}, {Name: "trial", Unit: "/s", Shadow: true}, {Name: "egress", Unit: "B/s"},
		{Name: "api/acme", Unit: "/s", Tenant: &epoch.TenantOf{}}, {Name: "api/banned", Unit: "/s", Tenant: &epoch.TenantOf{}},
	}}
	doc.Budgets[5].Spec.Budget = epoch.BlockedRate
	var budgets gate.Budgets
	for _, b := range doc.Budgets {
		limiter := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Clients: -1, Shadow: b.Shadow}, 0)
		budgets = append(budgets, gate.Budget{Name: b.Name, Classes: []string{"default"}, Limiter: limiter})
	}
	each, trial, closed := keylimittest.Limit(5), keylimittest.Limit(5), keylimittest.Limit(5)
	each.Name = "each"
	trial.Name, trial.Shadow = "each-trial", true
	closed.Name, closed.Default = "other", policy.Allowed{Blocked: true} // a budget has that name too
	rpc := new(peer.RPC)
	c := New(Deps{
		Name: "a", RPC: rpc, Embedded: embedded,
		Frontends: frontend.New(&config.Config{}, frontend.Deps{Log: slog.New(slog.DiscardHandler)}),
		Keys: keyadmin.New(keyadmin.Deps{
			RPC: rpc, Limits: keylimittest.New(t, true, each, trial, closed).Limits, Sums: func() *keylimit.Sums { return nil },
		}),
		Now:     func() int64 { return int64(time.Hour) },
		InForce: func() (gate.Budgets, *epoch.Document) { return budgets, doc },
	})
	s := newScript(time.Now().Add(-overview.Step))
	s.pass(overview.Step, perSecond)
	c.recorder = s.recorder
	c.step(s.now)
	return c
}

func describe(cells []overview.Cell) string {
	var all []string
	for _, c := range cells {
		text := fmt.Sprintf("%s %s %g of %g%s", c.Name, c.Cause, c.Refused, c.Offered, c.Unit)
		if c.Key.Fingerprint != "" {
			text += " of a key"
		}
		if c.Shadow {
			text += " in shadow"
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}

func TestAReportCountsEachRequestOnceAndNamesTheLimitThatRefusedIt(t *testing.T) {
	arrived, refused := counter{source: arrivals}, observe.Refused
	for _, tc := range []struct {
		name              string
		embedded          bool
		traffic           counts
		admitted, refused float64
		cells, latest     string
	}{
		{"a listener's requests with a cost", false, counts{
			arrived: 10, decidedAtListener("api", ""): 6, decidedAtListener("api", "class"): 4, unitsOf("api", ""): 60, unitsOf("api", refused): 40,
		}, 6, 4, "api class 4 of 10", "api"},
		{"a budget whose requests another one refuses", false, counts{
			arrived: 10, decidedAtListener("api", ""): 6, decidedAtListener("api", "class"): 4, decidedAtListener("other", ""): 6, decidedAtListener("other", "sibling"): 4,
			unitsOf("api", refused): 4, unitsOf("other", refused): 40,
		}, 6, 4, "api class 4 of 10", "api"},
		{"a budget in shadow mode", false, counts{
			arrived: 10, decidedAtListener("trial", ""): 6, decidedAtListener("trial", "class"): 4, unitsOf("trial", refused): 4,
		}, 10, 0, "trial class 4 of 10 in shadow", ""},
		{"named tenants", true, counts{
			arrived: 10, decidedAtListener("api", ""): 5, decidedAtListener("api", "tenant-limit"): 3, decidedAtListener("api", "blocked"): 2,
			unitsOf("api/acme", ""): 5, unitsOf("api/acme", refused): 3,
		}, 5, 5, "api blocked 2 of 10; api/acme tenant-limit 3 of 8", "api/acme"},
		{"a listener's own refusals", false, counts{
			arrived: 10, decidedAtListener("api", ""): 7, decidedAtListener("", "busy"): 3,
		}, 7, 3, "web busy 3 of 10", ""},
		{"calls of Envoy", false, counts{
			decidedAt(frontend.Envoy, "", ""): 6, decidedAt(frontend.Envoy, "", refused): 4, decidedAt(frontend.Envoy, "api", ""): 6, decidedAt(frontend.Envoy, "api", "class"): 4,
		}, 6, 4, "api class 4 of 10", ""},
		{"bytes are no requests", true, counts{
			unitsOf("egress", ""): 600, unitsOf("egress", refused): 400,
		}, 0, 0, "egress class 400 of 1000B/s", "egress"},
		{"a program's calls", true, counts{
			unitsOf("api", ""): 6, unitsOf("api", refused): 4, unitsOf("other", ""): 5,
		}, 11, 4, "api class 4 of 10", "api"},
		{"a program's calls in shadow mode", true, counts{
			unitsOf("trial", ""): 6, unitsOf("trial", refused): 4,
		}, 10, 0, "trial class 4 of 10 in shadow", ""},
		{"a program's calls beside a listener", true, counts{
			arrived: 2, decidedAtListener("api", ""): 2, unitsOf("api", ""): 6, unitsOf("api", refused): 4,
		}, 6, 4, "api class 4 of 10", "api"},
		{"a program with only a listener's requests", true, counts{
			arrived: 10, decidedAtListener("api", ""): 6, decidedAtListener("api", "fair-share"): 4, unitsOf("api", ""): 6, unitsOf("api", refused): 4,
		}, 6, 4, "api fair-share 4 of 10", "api"},
		{"a program's key limit, and then its budget", true, counts{
			resultOf("each", ""): 5, resultOf("each", "refused"): 4, refusalsOf("each"): 4, refusalsOfKey("each", 1): 4, unitsOf("api", ""): 5, unitsOf("api", refused): 1,
		}, 5, 5, "api class 1 of 6; each key-limit 4 of 9 of a key", "each"},
		{"a key limit that refuses nothing", false, counts{arrived: 10, resultOf("each", ""): 10}, 10, 0, "", ""},
		{"more keys than a report names", false, counts{
			arrived: 40, resultOf("each", ""): 10, resultOf("each", "refused"): 30, refusalsOf("each"): 30, refusalsOfKey("each", 1): 1,
			refusalsOfKey("each", 2): 2, refusalsOfKey("each", 3): 3, refusalsOfKey("each", 4): 4, refusalsOfKey("each", 5): 5, refusalsOfKey("each", 6): 7,
		}, 10, 30, "each key-limit 2 of 40 of a key; each key-limit 3 of 40 of a key; each key-limit 4 of 40 of a key; " +
			"each key-limit 5 of 40 of a key; each key-limit 7 of 40 of a key; each key-limit 9 of 40", "each"},
		{"a strict key limit without a majority", false, counts{
			arrived: 10, resultOf("each", "refused"): 1, resultOf("each", "no-majority"): 9, refusalsOf("each"): 10,
		}, 0, 10, "each no-majority 10 of 10", "each"},
		{"a blocked key beside a full table", false, counts{
			arrived: 10, resultOf("other", "blocked"): 7, resultOf("other", "table-full"): 3, refusalsOf("other"): 10, refusalsOfKey("other", 1): 7,
			unitsOf("other", ""): 1,
		}, 0, 10, "other blocked 7 of 10 of a key; other table-full 3 of 10", "other"},
		{"a key limit in shadow mode", false, counts{
			arrived: 10, resultOf("each-trial", ""): 6, resultOf("each-trial", "shadowed"): 4, refusalsOf("each-trial"): 4,
		}, 10, 0, "each-trial key-limit 4 of 10 in shadow", ""},
		{"a key limit at a frontend in shadow mode", false, counts{
			arrived: 10, resultOf("each", ""): 6, resultOf("each", "shadowed"): 4, refusalsOf("each"): 4,
		}, 10, 0, "each key-limit 4 of 10 in shadow", ""},
		{"a key limit that a reload has removed", false, counts{refusalsOf("gone"): 4}, 0, 0, "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := collectorOf(t, tc.embedded, tc.traffic).report(question{})
				if want := (api.Rates{Admitted: tc.admitted, Refused: tc.refused}); r.Requests != want {
					t.Errorf("requests: got %+v, want %+v", r.Requests, want)
				}
				if got := describe(r.Cells); got != tc.cells {
					t.Errorf("cells: got %q, want %q", got, tc.cells)
				}
				if r.Latest.Name != tc.latest || r.ProxiesRepeat {
					t.Errorf("the latest refusals are of %q, want %q; proxies repeat them: %v", r.Latest.Name, tc.latest, r.ProxiesRepeat)
				}
			})
		})
	}
}

func TestAReportHasTheLargestCellsAndThoseOfTheChartedLimit(t *testing.T) {
	var cells []overview.Cell
	for i := range 100 {
		cells = append(cells, overview.Cell{Subject: budgetNamed(fmt.Sprint(i)), Refused: float64(1 + i)})
	}
	sent := worthSending(cells, budgetNamed("3"))
	if len(sent) != overview.CellsMax+1 || sent[0].Name != "99" || sent[overview.CellsMax].Name != "3" {
		t.Errorf("got %s", describe(sent))
	}
}

func TestAKeysRefusalsAreDividedAmongTheClassesThatRefuse(t *testing.T) {
	cells := byClass(overview.Cell{Refused: 40}, []api.ClassRates{
		{Name: "high", Rates: api.Rates{Admitted: 5}}, {Name: "normal", Rates: api.Rates{Admitted: 1, Refused: 1}}, {Name: "low", Rates: api.Rates{Refused: 3}},
	})
	if want := []overview.Cell{{Class: "normal", Refused: 10, Offered: 20}, {Class: "low", Refused: 30, Offered: 30}}; !slices.Equal(cells, want) {
		t.Errorf("got %+v, want %+v", cells, want)
	}
}
