//go:build slow && !race

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/drf"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The two budgets' limits are in the ratio of 9 CPUs to 18 GB, as in the example of Ghodsi et al.
// for dominant resource fairness.
func TestTenantsShareByDominantResourceOverAllNodes(t *testing.T) {
	limits, a, b := []int64{9, 18}, []int64{1, 4}, []int64{3, 1}
	at := func(cost []int64, nodes ...int) caller { return caller{cost: cost, nodes: nodes} }
	for _, c := range sample([]struct {
		name    string
		scale   float64
		callers []caller
	}{
		{"the example, apart", 1, []caller{at(a, 0), at(b, 1)}},
		{"the example, spread", 1, []caller{at(a, 0, 1, 2), at(b, 2, 3)}},
		{"per minute, apart", 0.5, []caller{at(a, 0), at(b, 1)}},
		{"per minute, spread", 0.5, []caller{at(a, 0, 1, 2), at(b, 2, 3)}},
		{"apart", 50, []caller{at(a, 0), at(b, 1)}},
		{"one is everywhere", 50, []caller{at(a, 0, 1, 2, 3, 4), at(b, 1)}},
		{"the other is everywhere", 50, []caller{at(a, 0), at(b, 0, 1, 2, 3, 4)}},
		{"both budgets are full", 50, []caller{at(a, 0, 1), at([]int64{2, 2}, 1, 2)}},
		{"a third takes the rest", 50, []caller{at(b, 0), at([]int64{3, 2}, 1, 2), at([]int64{0, 2}, 3)}},
		{"a false estimate", 50, []caller{{a, []int{0, 1}, []int64{1, 1}}, at(b, 2)}},
	}) {
		t.Run(c.name, func(t *testing.T) {
			w := newTenantWorld(t, 5, 1000, func(d *epoch.Document) {
				d.Budgets = append(d.Budgets, d.Clone().Budgets[0])
				for i := range d.Budgets {
					b := &d.Budgets[i]
					b.Name, b.Spec.Budget = fmt.Sprint("b", i), allocator.Rate(c.scale*float64(limits[i])*float64(allocator.Unit))
					b.Spec.Classes[0].Reservation = b.Spec.Budget
					if c.scale == 1 {
						b.Burst = 3 * time.Second // a bucket that holds only one call would overflow between random arrivals
					}
				}
			}, func(cfg *core.Config) {
				cfg.File.Sizes = cfg.File.Sizes.Raised(epoch.Sizes{"b0": {Typical: 3}, "b1": {Typical: 4}})
				if c.scale < 1 {
					cfg.File.Sizes = epoch.Sizes{"b0": {Period: time.Minute}, "b1": {Period: time.Minute}}.Raised(cfg.File.Sizes)
				}
			})
			var tenants []drf.Tenant
			for i, x := range c.callers {
				w.call(fmt.Sprint(i), 20*c.scale, x)
				tenants = append(tenants, drf.Tenant{Cost: x.cost})
			}
			exact, err := drf.Divisible(limits, tenants)
			if err != nil {
				t.Fatal(err)
			}
			want := map[string]float64{}
			for i, rate := range exact {
				calls, _ := rate.Float64()
				want[fmt.Sprint(i)] = calls * c.scale
			}
			seconds := time.Duration(25 + 75/c.scale)
			w.count(seconds)
			ratios := w.expect(seconds, 0.02, want)
			t.Attr("row", "Two budgets: "+c.name+" | "+ratios)
		})
	}
}
