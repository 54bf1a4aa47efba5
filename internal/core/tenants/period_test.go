package tenants

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core/demand"
	"github.com/subak-io/subak/internal/core/pace"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestATenantIsBehindIfAnotherHasClearlyMore(t *testing.T) {
	s := periodService{epoch.IDOf("flood"): 1000, epoch.IDOf("rival"): 950, epoch.IDOf("small"): 700}
	none := func(epoch.TenantID) (int64, bool) { return 0, false }
	of := s.standings(none)
	for name, want := range map[string]bool{"flood": false, "rival": false, "small": true, "new": true} {
		if of(name).Behind != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
	s.fade(0.001, 2)
	if s.standings(none)("new").Behind {
		t.Error("a tenant is behind in an idle class")
	}
}

// periodClass returns a class of 100/s whose rates are averaged over ten seconds.
func periodClass(kind pace.Kind) *class {
	b := &share.Budget{Doc: &epoch.Budget{Spec: allocator.Spec{Budget: 100 * allocator.Unit}}}
	b.Meter = demand.New(demand.Config{Pace: pace.Pace{Kind: kind, Period: time.Minute}}, 0)
	return &class{budget: b, window: 10, service: periodService{}, known: map[epoch.TenantID]*tenant{}}
}

func TestATenantsSpareUnitsAreWhatItHasNotRequestedOfItsPart(t *testing.T) {
	own, other := epoch.IDOf("own"), epoch.IDOf("other")
	for name, x := range map[string]struct {
		requested, service float64
		otherWeight        float64
		want               int64
	}{
		"below its half":                  {20, 3000, 1, 300},
		"above its half":                  {60, 3000, 1, 0},
		"above, but behind over a period": {60, 2000, 1, 150},
		"the only tenant":                 {20, 3000, 0, 0},
		"beside a very light one":         {20, 3000, 0.01, 0},
	} {
		c := periodClass(pace.SharedBucket)
		c.known[own] = &tenant{weight: 1, rates: rates{requested: x.requested}}
		if x.otherWeight > 0 {
			c.known[other] = &tenant{weight: x.otherWeight}
		}
		c.addService(own, x.service)
		if got := c.service.standings(c.spares())("own"); got.Spare != x.want || got.Alone != (x.otherWeight == 0) {
			t.Errorf("%s: got %+v, want %d", name, got, x.want)
		}
	}
}

func TestServiceIsSummedOnlyForABucketThatHoldsAPeriodAndForABoundedNumberOfTenants(t *testing.T) {
	for kind, want := range map[pace.Kind]int{pace.SharedBucket: maxKnown, pace.SlowFair: 0} {
		c := periodClass(kind)
		for id := range epoch.TenantID(maxKnown + 1) {
			c.addService(id, 1)
		}
		c.addService(0, 1)
		if len(c.service) != want || want > 0 && c.service[0] != 2 {
			t.Errorf("kind %d: %d tenants, of which the first has %v", kind, len(c.service), c.service[0])
		}
	}
}
