package refusals

import (
	"context"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/overload"
)

// pipes is a network whose streams all lead to the RPC that has connected last.
type pipes struct {
	accept func(from string, stream io.ReadWriteCloser)
}

func (p *pipes) OnStream(accept func(string, io.ReadWriteCloser)) { p.accept = accept }

func (p *pipes) OpenStream(context.Context, string) (io.ReadWriteCloser, error) {
	near, far := net.Pipe()
	go p.accept("a", far)
	return near, nil
}

// besideOlderNode returns the collector of an idle node, whose peer b has only the given methods, each with a fixed response.
func besideOlderNode(t *testing.T, budgets []api.Budget, responses map[string]any) *Collector {
	c, older, network := collectorOf(t, false, nil), new(peer.RPC), new(pipes)
	for method, response := range responses {
		peer.NewQuery(older, "b", method, time.Second, func(any) (any, error) { return response, nil })
	}
	c.deps.RPC.Connect(network)
	older.Connect(network)
	t.Cleanup(func() { time.Sleep(time.Minute) }) // idle streams end with a timeout
	c.deps.Budgets = overload.NewBudgets(overload.BudgetsDeps{Cluster: overload.Cluster{Name: "a", RPC: c.deps.RPC}})
	c.deps.Peers = func() []string { return []string{"b"} }
	c.deps.History = func() []api.PastChange { return nil }
	c.deps.Status = func() api.Status { return api.Status{Budgets: budgets} }
	return c
}

// keyTrafficOf returns an older node's response for limits that have admitted 6/s and refused 4/s in the last ten seconds.
func keyTrafficOf(limits ...string) map[string]api.LimitTraffic {
	recent := slices.Concat(slices.Repeat([]api.Decisions{{Admitted: 12, Refused: 8}}, 5), make([]api.Decisions, 20))
	all := map[string]api.LimitTraffic{}
	for _, name := range limits {
		all[name] = api.LimitTraffic{Recent: recent}
	}
	return all
}

func TestAnOlderNodeIsCountedIfItSendsAllThatTheClusterLimits(t *testing.T) {
	const ofBudgets, ofKeys = "budgets.overload", "keys.traffic"
	budgets := []api.Budget{{Name: "api", Unit: "/s"}}
	flooded := []overload.Report{{Subject: overload.Subject{Name: "api"}, Classes: []api.ClassRates{{Name: "default", Rates: api.Rates{Admitted: 3, Refused: 7}}}}}
	for _, c := range []struct {
		name      string
		budgets   []api.Budget
		responses map[string]any
		want      api.Rates // zero if the node is missing
	}{
		{"a budget", budgets, map[string]any{ofBudgets: flooded}, api.Rates{Admitted: 3, Refused: 7}},
		{"a key limit", nil, map[string]any{ofKeys: keyTrafficOf("each")}, api.Rates{Admitted: 6, Refused: 4}},
		{"one in shadow mode", nil, map[string]any{ofKeys: keyTrafficOf("each-trial")}, api.Rates{Admitted: 10}},
		{"no figures for the budgets", budgets, map[string]any{ofKeys: keyTrafficOf("each")}, api.Rates{}},
		{"no figures at all", nil, nil, api.Rates{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := besideOlderNode(t, c.budgets, c.responses).Overview(t.Context(), api.OverviewQuery{})
			if missing := c.want == (api.Rates{}); o.Requests != c.want || (o.Missing.Count == 1) != missing || (o.Older.Count == 1) == missing {
				t.Errorf("%s: got %+v", c.name, o)
			}
		})
	}
}

func TestTheChartOfAKeyLimitHasAnOlderNodesTrafficOfThatLimitAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := besideOlderNode(t, nil, map[string]any{"keys.traffic": keyTrafficOf("each", "other")})
		chart := c.Overview(t.Context(), api.OverviewQuery{Chart: true}).Chart
		if want := slices.Concat(slices.Repeat([]float64{4}, 5), make([]float64, 20)); chart == nil || !slices.Equal(chart.Refused, want) {
			t.Errorf("got %+v, want the refusals %v", chart, want)
		}
	})
}
