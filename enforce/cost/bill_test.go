package cost

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/enforce"
)

func finish(now int64, m *Meter, cost int64) {
	m.Count(int(cost))
	m.End(now, Ending{Sent: true, Whole: true})
}

func TestADebtIsPaidBeforeTheNextAdmission(t *testing.T) {
	l, tariff := limiter(100, 100), NewTariff(Rule{Cost: 100, Max: 5000, Measure: Bytes})
	finish(start, admitted(start, l, tariff, 0, 0), 1000)
	if admitted(start+int64(9900*time.Millisecond), l, tariff, 0, 0) != nil || admitted(start+int64(10100*time.Millisecond), l, tariff, 0, 0) == nil {
		t.Error("1000 units at 100/s must delay the next request by 10 s")
	}
}

func TestAnEstimateAboveTheBucketPassesAsADebt(t *testing.T) {
	l := limiter(100, 100)
	if admitted(start, l, NewTariff(Rule{Cost: 100, Max: 5000, Estimate: ByBody}), 0, 3600) == nil {
		t.Fatal("refused")
	}
	if wait := (&enforce.Ticket{Limiter: l, Request: enforce.Request{Cost: 100}}).RetryAfter(start).Round(time.Second); wait != 10*time.Second {
		t.Errorf("the next request waits %v, want 10s", wait)
	}
}

func TestEstimatesArePerTenantAndUnreportedCostsPayInFull(t *testing.T) {
	l, tariff := limiter(bucket, 1), NewTariff(Rule{Cost: 100, Max: 5000, Estimate: ByRecent, Measure: Tokens})
	for tenant, costs := range map[uint64][]string{2: {"4"}, 3: {"800", "400"}} {
		for _, cost := range costs {
			m := admitted(start, l, tariff, tenant, 0)
			m.Write([]byte(`{"usage":{"total_tokens":` + cost + "}}"))
			finish(start, m, 0)
		}
	}
	for tenant, want := range map[uint64]int64{2: 4, 3: 700, 4: 200, 1<<60 | 2: 200} {
		if got := admitted(start, l, tariff, tenant, 0).paid; got != want {
			t.Errorf("tenant %d: estimate %d, want %d", tenant, got, want)
		}
	}
	if paid, _ := admitted(start, l, tariff, 2, 0).End(start, Ending{Sent: true}); paid != 100 {
		t.Errorf("a tenant with cheap requests paid %d for hanging up, want 100", paid)
	}
}

func TestOvershootIsBoundedByTheEstimateErrorsInFlight(t *testing.T) {
	const perSecond, maxCost = 100, 400
	type request struct {
		meter    *Meter
		at, cost int64
	}
	wasOver := false
	property := func(t *rapid.T) {
		rule := Rule{Cost: rapid.Int64Range(1, perSecond).Draw(t, "cost"), Max: maxCost, Measure: Bytes, Estimate: Estimate(rapid.IntRange(0, 2).Draw(t, "estimate"))}
		l, tariff, seats := limiter(perSecond, rule.Cost), NewTariff(rule), rapid.IntRange(1, 4).Draw(t, "in flight")
		var all, open []request
		now := start
		for range 200 {
			now += rapid.SampledFrom([]int64{0, 0, 1e8, 1e9, 3e9}).Draw(t, "pause")
			if i := rapid.IntRange(0, seats-1).Draw(t, "seat"); i < len(open) {
				finish(now, open[i].meter, open[i].cost)
				open = slices.Delete(open, i, i+1)
			} else if m := admitted(now, l, tariff, 2, rapid.Int64Range(-1, 4*maxCost).Draw(t, "body")); m != nil {
				r := request{m, now, rapid.SampledFrom([]int64{1, 50, maxCost, maxCost}).Draw(t, "true cost")}
				all, open = append(all, r), append(open, r)
			}
		}
		allowed := int64(seats * maxCost)
		if rule.Estimate != Fixed {
			allowed *= 2
		}
		for i, first := range all {
			sum := int64(0)
			for _, last := range all[i:] {
				sum += last.cost
				over := sum - perSecond*(last.at-first.at+1e9)/1e9
				wasOver = wasOver || over > allowed/3
				if over > allowed {
					t.Fatalf("over by %d in %v, allowed %d", over, time.Duration(last.at-first.at), allowed)
				}
			}
		}
	}
	rapid.Check(t, property)
	// A short random search may never come near the bound, so fixed seeds check that the generator can.
	for seed := range 40 {
		rapid.Custom(func(t *rapid.T) bool { property(t); return true }).Example(seed)
	}
	if !wasOver {
		t.Error("no window came near the bound")
	}
}
