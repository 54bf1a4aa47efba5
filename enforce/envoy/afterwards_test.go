package envoy_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func afterwards() envoy.Config {
	cfg := rules()
	cfg.Domains[0].CostsAfterwards = true
	return cfg
}

func TestACostIsBookedInDebtButARefusedCheckIsNot(t *testing.T) {
	w := newFixture(t, 100, 100)
	s := w.service(afterwards())
	wantCodes(t, ask(t, s, edge(hits(pay(), 100))), "+ +")
	wantCodes(t, ask(t, s, &request{Domain: "edge", Descriptors: []*descriptor{vip()}, HitsAddend: 200}), "- -")
	wantCodes(t, ask(t, s, edge(vip())), "- -")
	wantCodes(t, ask(t, s, edge(hits(vip(), 0))), "- -")
	if debt := w.lim.Debt(w.now.Load(), 0); debt != 600 {
		t.Errorf("a debt of %d, want 5 x 100 and 200, less the 100 that were there", debt)
	}
	w.now.Add(int64(6100 * time.Millisecond))
	wantCodes(t, ask(t, s, edge(hits(vip(), 0))), "+ +")
}

func TestAHugeCostDoesNotWrapAroundToNothing(t *testing.T) {
	w, cfg := newFixture(t, 100, 100), afterwards()
	cfg.Domains[0].Rules[0].Cost = 1 << 25
	ask(t, w.service(cfg), edge(hits(pay(), 1<<39)))
	if debt := w.lim.Debt(w.now.Load(), 0); debt < 1<<25 {
		t.Errorf("a debt of %d", debt)
	}
}

func TestAKeyBooksACostInItsBudgetsUnit(t *testing.T) {
	l := keylimittest.Limit(1000)
	l.CostOf = "origin"
	s := newFixture(t, 10_000, 100).keyed(afterwards(), keylimittest.New(t, true, l))
	if left := ask(t, s, edge(hits(pay(), 150))).GetStatuses()[0].GetLimitRemaining(); left != 250 {
		t.Errorf("%d left, want 250", left)
	}
	wantCodes(t, ask(t, s, edge(hits(pay(), 150))), "+ +")
	wantCodes(t, ask(t, s, edge(hits(pay(), 0))), "- -")
}

func TestShadowModePilesUpNoDebt(t *testing.T) {
	w, cfg, n := newFixture(t, 100, 100), afterwards(), keylimittest.New(t, true, keylimittest.Limit(200))
	cfg.Shadow = true
	s := w.keyed(cfg, n)
	for range 10 {
		wantCodes(t, ask(t, s, edge(hits(vip(), 300))), "+ +")
	}
	w.now.Add(int64(3 * time.Second))
	n.Advance(61 * time.Second)
	wantCodes(t, ask(t, w.keyed(afterwards(), n), edge(hits(vip(), 0))), "+ +")
}

func TestCostsAfterwardsWithoutTheSettingAreLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	deps := newFixture(t, 100, 100).deps()
	deps.Log = slog.New(slog.NewTextHandler(&log, nil))
	s, err := envoy.New(rules(), deps)
	if err != nil {
		t.Fatal(err)
	}
	ask(t, s, edge(hits(vip(), 500)))
	ask(t, s, edge(web()))
	if log.Len() > 0 {
		t.Errorf("a dear request and another descriptor's cheap one: %s", &log)
	}
	for _, c := range []struct {
		check uint64
		alarm string
	}{{1, ""}, {0, "edge"}} {
		ask(t, s, edge(hits(vip(), 500)))
		ask(t, s, edge(hits(vip(), c.check)))
		if strings.Count(log.String(), "costs_afterwards") != 1 || s.Unbooked() != c.alarm {
			t.Errorf("a check of %d: the alarm names %q, and the log has: %s", c.check, s.Unbooked(), &log)
		}
	}
}
