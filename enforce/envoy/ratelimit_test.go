package envoy_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// treed returns a service with an envoyproxy/ratelimit configuration that limits each user's hits
// per day to the value of daily.
func (w *fixture) treed(t *testing.T, cfg envoy.Config, n *keylimittest.Node, daily uint32) *envoy.Service {
	return w.treedFor(t, cfg, n, tree.RateLimit{Unit: "day", Requests: daily})
}

func (w *fixture) treedFor(t *testing.T, cfg envoy.Config, n *keylimittest.Node, perUser tree.RateLimit) *envoy.Service {
	n.SetSums(keylimit.NewSums(n.Limits().Counter, keylimit.Secret{}, time.Second))
	deps := w.deps()
	deps.Keys = &n.Service
	deps.RateLimit = ratelimit.New(ratelimit.Deps{Keys: deps.Keys, Wall: keylimittest.Start, Log: slog.New(slog.DiscardHandler)})
	deps.RateLimit.Load(tree.New([]tree.File{{Domain: "edge", Descriptors: []tree.Descriptor{
		{Key: "user", RateLimit: &perUser},
	}}}, false))
	s, err := envoy.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestACostThatTheTreeRefusesIsBookedAllTheSame(t *testing.T) {
	w := newFixture(t, 100, 100)
	s := w.treed(t, afterwards(), keylimittest.New(t, true, keylimittest.Limit(1000)), 50)
	wantCodes(t, ask(t, s, edge(hits(vip(), 300))), "- -")
	wantCodes(t, ask(t, s, edge(vip())), "- -")
	if debt := w.lim.Debt(w.now.Load(), 0); debt != 200 {
		t.Errorf("a debt of %d, want 300 less the 100 that were there", debt)
	}
}

func TestBehindATreeTheBudgetIsChargedAllOrNothing(t *testing.T) {
	s := newFixture(t, 100, 100).treed(t, rules(), keylimittest.New(t, true, keylimittest.Limit(1000)), 1000)
	sixty := edge(slices.Repeat([]*descriptor{vip()}, 60)...)
	wantCodes(t, ask(t, s, sixty), "+ "+strings.Repeat("+", 60))
	if got := signs(ask(t, s, sixty)); got[0] != '-' {
		t.Errorf("120 hits of a budget of 100: %s", got)
	}
	res := ask(t, s, edge(hits(vip(), 40)))
	wantCodes(t, res, "+ +")
	if res.Statuses[0].LimitRemaining != 1000-160 {
		t.Errorf("%v: the tree counts every hit", res)
	}
}

func TestBehindATreeAKeyLimitRefusesToo(t *testing.T) {
	s := newFixture(t, 100, 100).treed(t, rules(), keylimittest.New(t, true, keylimittest.Limit(1)), 1000)
	wantCodes(t, ask(t, s, edge(vip())), "+ +")
	wantCodes(t, ask(t, s, edge(vip())), "- -")
}

func TestBehindATreeOnlyACallThatMayBeChargedHasTheLowerBound(t *testing.T) {
	elsewhere := envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow, Domains: []envoy.Domain{{Name: "other", Budget: "origin", Class: "low"}}}
	for _, row := range []struct {
		name  string
		cfg   envoy.Config
		keys  bool
		limit int
	}{
		{"a budget", rules(), false, 256},
		{"a key limit", elsewhere, true, 256},
		{"neither", elsewhere, false, 4096},
	} {
		n := keylimittest.New(t, true, keylimittest.Limit(1000))
		s := newFixture(t, 10_000, 10_000).treed(t, row.cfg, n, uint32(row.limit))
		if !row.keys {
			n.Set(nil)
		}
		all := slices.Repeat([]*descriptor{vip()}, row.limit+1)
		if got := signs(ask(t, s, edge(all...))); got != "- "+strings.Repeat("-", len(all)) || metric(t, s, "failures_total", "kind=oversized") != 1 {
			t.Errorf("%s: %d descriptors are not refused for their number: %.20s", row.name, len(all), got)
		}
		if got := signs(ask(t, s, edge(all[1:]...))); got[0] != '+' { // this call passes only if the refused call was not counted
			t.Errorf("%s: %d descriptors are refused", row.name, row.limit)
		}
	}
}

// The call reports a cost, so its key limit is consulted although the tree has refused it.
func TestACallThatTheTreeRefusesCostsItsKeyNoHit(t *testing.T) {
	n := keylimittest.New(t, true, keylimittest.Limit(1))
	s := newFixture(t, 1000, 1000).treed(t, afterwards(), n, 50)
	for _, c := range []struct {
		request *request
		want    byte
	}{{edge(hits(vip(), 300), key("a")), '-'}, {edge(key("a")), '+'}, {edge(key("a")), '-'}} {
		if got := signs(ask(t, s, c.request)); got[0] != c.want {
			t.Errorf("%v: got %s", c.request, got)
		}
	}
}
