package share

import (
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestAClassIsShortWhereverItsFloodArrives(t *testing.T) {
	type rates = []allocator.Rate // the first class at two nodes, and then the second
	for name, c := range map[string]struct {
		demand, target, repeats rates
		want                    uint64
	}{
		"calm":                     {rates{100, 0, 0, 800}, rates{150, 0, 0, 850}, nil, 0},
		"noise at the limit":       {rates{0, 0, 520, 520}, rates{0, 0, 500, 500}, nil, 0},
		"flood at the other node":  {rates{300, 0, 0, 5000}, rates{300, 0, 0, 700}, nil, 0b10},
		"both classes":             {rates{900, 0, 0, 900}, rates{600, 0, 0, 400}, nil, 0b11},
		"a few early retries":      {rates{0, 0, 0, 200}, rates{0, 0, 0, 400}, rates{0, 100}, 0},
		"a flood of early retries": {rates{0, 0, 0, 500}, rates{0, 0, 0, 1000}, rates{0, 500}, 0b10},
	} {
		b := &Budget{Doc: &epoch.Budget{Spec: allocator.Spec{Budget: 1000}}, Meter: demand.New(demand.Config{Classes: 2, Tick: 200e6}, 0), Target: c.target, Total: make(rates, 2)}
		view := &ledger.View{Demand: c.demand, Pressures: []ledger.PressureAt{{Position: 1, Pressure: ledger.Pressure{Repeats: c.repeats}}}}
		if got := b.findShortage(view); got != c.want {
			t.Errorf("%s: got %02b, want %02b", name, got, c.want)
		}
	}
}
