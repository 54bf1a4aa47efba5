package doors

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
)

func TestAProxyWaitsForAShareOnlyBrieflyAndOnlyIfItHasBudgets(t *testing.T) {
	empty := gate.Budget{Classes: []string{"default"}, Limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)}
	for want, budgets := range map[time.Duration]gate.Budgets{0: nil, warmMax: {empty}} {
		synctest.Test(t, func(t *testing.T) {
			ds := &Doors{deps: Deps{Now: func() int64 { return 0 }, Budgets: func() gate.Budgets { return budgets }, CountsKeys: func() bool { return true }}}
			start := time.Now()
			if err := ds.warmed(func(context.Context) error { return nil })(t.Context()); err != nil || time.Since(start) != want {
				t.Errorf("with %d budgets it accepts after %v (%v), want %v", len(budgets), time.Since(start), err, want)
			}
		})
	}
}
