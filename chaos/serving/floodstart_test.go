package serving

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/central"
	"github.com/subak-io/subak/internal/sim/engine"
)

// floodStart is a fair class at one of whose nodes a flood begins, beside small tenants that send at an even rate.
type floodStart struct {
	limit, nodes, tenants int
	earlier               time.Duration // for how long the small tenants have sent before the flood
	repeats               bool          // the flood repeats one URL, so that its refused requests count as early retries
}

// floodOutcome counts the refused requests of the small tenants, and the served ones of the flood.
type floodOutcome struct{ smallRefused, floodServed int }

func (o *floodOutcome) count(flood, served bool) {
	switch {
	case flood && served:
		o.floodServed++
	case !flood && !served:
		o.smallRefused++
	}
}

// play returns the outcomes in the cluster and at a central limiter. Each small tenant sends an eighth of the
// limit, or a fifth if it is the only one. phase, from 0 to 1, places the flood's start between their requests.
func (c floodStart) play(t *testing.T, seed uint64, phase float64) (cluster, reference floodOutcome) {
	const span = 4 * time.Second
	setup := engine.DefaultSetup(seed, int64(c.limit), nearby(c.nodes))
	setup.Classes = 1
	setup.RequestInterval = time.Second // the hosts have no steady load to offer
	setup.Amend = func(d *epoch.Document) {
		d.Budgets[0].Tenants = []epoch.Tenants{{Class: "c0", Keys: 64, Fair: &epoch.Fair{}}}
	}
	limiter := central.New(central.Config{Reserves: []float64{float64(c.limit)}, Burst: setup.Burst, Tenants: []int{1 + c.tenants}})
	w := engine.New(setup)
	w.Start()
	w.Run(5 * time.Second)

	start := w.Now + int64(c.earlier)
	send := func(at time.Duration, tenant int) {
		r, flood := engine.Request{Cost: 1, Tenant: fmt.Sprint("tenant", tenant)}, tenant == 0
		if flood && c.repeats {
			r.Client = 7
		}
		w.At(start+int64(at), engine.Custom, func() {
			reference.count(flood, limiter.Admit(time.Duration(w.Now), 0, tenant, 1))
			w.Hosts[0].Serve(r, func(served bool, _ time.Duration) { cluster.count(flood, served) })
		})
	}
	for at := time.Duration(0); at < span; at += time.Second / time.Duration(8*c.limit) {
		send(at, 0)
	}
	gap := time.Second * time.Duration(min(5*c.tenants, 8)) / time.Duration(c.limit*c.tenants)
	for i := 0; ; i++ {
		at := time.Duration((float64(i)+phase)*float64(gap)) - c.earlier
		if at >= span {
			break
		}
		send(at, 1+i%c.tenants)
	}
	w.Run(c.earlier + span + time.Second)
	w.CheckAdmissions()
	if w.Err() != nil {
		t.Fatalf("seed %d: %v", seed, w.Err())
	}
	return cluster, reference
}

// allMoments is the number of points between two requests of the small tenants at which a flood may begin.
const allMoments = 48

// check wants the small tenants served as by a central limiter, and the rest of the limit used by the flood.
func (c floodStart) check(t *testing.T, moment int) {
	t.Helper()
	got, want := c.play(t, uint64(1+moment), (float64(moment)+0.5)/allMoments)
	if got.smallRefused > want.smallRefused || got.floodServed < want.floodServed*9/10 {
		t.Errorf("moment %d: got %+v, and the central limiter %+v", moment, got, want)
	}
}

func floodStarts() (cases []floodStart) {
	for _, limit := range tier.Pick([]int{5}, []int{5, 20}, []int{5, 6, 8, 12, 20}) {
		for _, nodes := range []int{1, 5} {
			for _, earlier := range []time.Duration{0, 5 * time.Second} {
				cases = append(cases,
					floodStart{limit, nodes, 1, earlier, true},
					floodStart{limit, nodes, 1, earlier, false},
					floodStart{limit, nodes, 3, earlier, false})
			}
		}
	}
	return cases
}

// The bucket of a low limit holds fewer requests than a new tenant's lag is worth.
func TestSmallTenantsLoseNothingWhenAFloodBegins(t *testing.T) {
	t.Parallel()
	moments := tier.Pick(2, 6, allMoments)
	for _, c := range floodStarts() {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			for i := range moments {
				c.check(t, i*allMoments/moments)
			}
		})
	}
}

func TestASmallTenantsLastRequestDoesNotCountInTheNextBusyPeriod(t *testing.T) {
	floodStart{limit: 5, nodes: 1, tenants: 1, earlier: 5 * time.Second}.check(t, 4)
}

func TestASmallTenantMayWaitWhileAFloodsBacklogEnds(t *testing.T) {
	floodStart{limit: 5, nodes: 5, tenants: 3}.check(t, 22)
}
