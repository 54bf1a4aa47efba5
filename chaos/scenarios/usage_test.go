package scenarios

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// tenantWorld is a cluster with one fair class, whose tenants send at random times.
type tenantWorld struct {
	*engine.World
	t          *testing.T
	random     *rand.Rand
	asked, got map[string]float64
	repeats    bool // a tenant's requests are identical, so they count as retries
}

// newTenantWorld starts nodes that are 30 ms apart and lose 1 % of their packets. amend may
// change the budget, and add tenants' limits to the document.
func newTenantWorld(t *testing.T, nodes int, limit int64, amend func(*epoch.Document), configure ...func(*core.Config)) *tenantWorld {
	s := engine.DefaultSetup(1, limit, engine.Matrix(nodes, func(int, int) int64 { return 30e6 }))
	s.Classes = 1
	s.LossPPM = 10_000
	s.RequestInterval = time.Second
	s.Amend = func(d *epoch.Document) {
		d.Budgets = d.Budgets[:1]
		d.Budgets[0].Tenants = []epoch.Tenants{{Class: "c0", Keys: 4096, Fair: &epoch.Fair{}}}
		if amend != nil {
			amend(d)
		}
	}
	for range s.Document().Budgets[1:] { // the engine checks only its setup's budgets, so add one for each tenant's limit
		s.Budgets, s.Limits = s.Budgets+1, append(s.Limits, limit)
	}
	w := &tenantWorld{engine.New(s), t, rand.New(rand.NewPCG(1, 2)), map[string]float64{}, map[string]float64{}, false}
	for _, h := range w.Hosts {
		var disk *allowance.Stored
		h.Wall = time.Date(2027, 2, 28, 23, 58, 0, 0, time.UTC).UnixMilli() - core.WallOrigin
		h.Configure = func(c *core.Config) {
			if h.Disk == nil {
				disk = nil
			}
			c.Usage = core.Usage{Stored: disk, Save: func(s allowance.Stored) error { disk = &s; return nil }}
			if limit == 1 {
				c.File.Sizes = epoch.Sizes{"b0": {Period: time.Minute}}.Raised(c.File.Sizes)
			}
			for _, f := range configure {
				f(c)
			}
		}
	}
	w.Start()
	return w
}

// send makes a tenant send requests at the given rate to each of the given nodes.
func (w *tenantWorld) send(name string, perSecond float64, nodes ...int) {
	for _, i := range nodes {
		w.sendTo(name, perSecond, func() int { return i })
	}
}

// pulse makes a tenant flood all nodes for the duration on at the start of every period.
func (w *tenantWorld) pulse(name string, on, period time.Duration) {
	w.sendTo(name, 4000, func() int {
		if time.Duration(w.Now)%period >= on {
			return -1
		}
		return w.random.IntN(len(w.Hosts))
	})
}

// sendTo sends a tenant's requests to the host that node returns. It skips a request if node
// returns -1.
func (w *tenantWorld) sendTo(name string, perSecond float64, node func() int) {
	r := enforce.Request{Cost: 1, Tenant: uint64(epoch.IDOf(name)), Name: name}
	if w.repeats {
		r.Client = r.Tenant
	}
	w.every(perSecond, func() {
		if i := node(); i >= 0 {
			w.asked[name]++
			if h := w.Hosts[i]; h.Up && h.Budget("b0").Limiter.DecideRequest(h.Reading(), &r, nil).OK {
				w.got[name]++
			}
		}
	})
}

// every calls do at random times.
func (w *tenantWorld) every(perSecond float64, do func()) {
	var next func()
	next = func() {
		do()
		w.At(w.Now+int64(w.random.ExpFloat64()/perSecond*1e9), engine.Custom, next)
	}
	next()
}

// count runs for the given seconds, and records each tenant's sent and admitted requests in asked
// and got.
func (w *tenantWorld) count(seconds time.Duration) (sum float64) {
	w.t.Helper()
	clear(w.asked)
	clear(w.got)
	w.Run(seconds * time.Second)
	if w.Err() != nil {
		w.t.Fatal(w.Err())
	}
	for _, n := range w.got {
		sum += n
	}
	return sum
}

// expect checks the tenants' admitted rates over the given seconds.
// It returns the range of the ratios of measured to wanted rates, for a table of the manual.
func (w *tenantWorld) expect(seconds time.Duration, tolerance float64, want map[string]float64) (ratios string) {
	w.t.Helper()
	w.count(seconds)
	least, most := math.Inf(1), 0.0
	for name, rate := range want {
		got := w.got[name] / float64(seconds)
		least, most = min(least, got/rate), max(most, got/rate)
		w.t.Logf("%s gets %.3f of %.3g/s", name, got/rate, rate)
		if math.Abs(got/rate-1) > tolerance {
			w.t.Errorf("%s gets %.4g/s, want %.4g/s", name, got, rate)
		}
	}
	if len(want) == 1 {
		return fmt.Sprintf("%.3f", least)
	}
	return fmt.Sprintf("%.3f to %.3f", least, most)
}

// sendUnevenly starts five tenants whose demands and placements on nodes are unrelated to their
// fair shares.
func (w *tenantWorld) sendUnevenly(unit float64) {
	w.send("a", 4*unit, 0, 1, 2, 3, 4)
	w.send("b", 3*unit, 0)
	w.send("c", 15*unit, 0)
	w.send("d", 2*unit, 0, 1)
	w.send("e", 3*unit, 4)
}

func TestSmallTenantsAreServedAndTheRestIsUsed(t *testing.T) {
	w := newTenantWorld(t, 5, 1000, nil)
	w.send("flood", 1000, 0, 1, 2)
	w.send("beside", 50, 0, 1)
	w.send("alone", 100, 4)
	w.count(12)
	sum := w.count(30)
	t.Log(sum/30, w.got, w.asked)
	if sum < 0.98*30_000 || w.got["beside"] < 0.99*w.asked["beside"] || w.got["alone"] < 0.97*w.asked["alone"] {
		t.Fail()
	}
}

func limitAcme(perSecond allocator.Rate, allowances ...epoch.Allowance) func(*epoch.Document) {
	return func(d *epoch.Document) {
		d.Budgets = append(d.Budgets, d.Budgets[0].ForTenant(epoch.TenantOf{Name: "acme", Classes: []string{"c0"}}, perSecond*allocator.Unit))
		d.Budgets[1].Allowances = allowances
	}
}

// disturb partitions the cluster or restarts a node. Only node 0 loses its disk.
func (w *tenantWorld) disturb() {
	if w.random.IntN(2) == 0 {
		side := w.random.IntN(32) * w.random.IntN(2)
		w.Net.Cut = func(from, to int) bool { return side>>from&1 != side>>to&1 }
		return
	}
	h := w.Hosts[w.random.IntN(len(w.Hosts))]
	h.Kill()
	if h.ID == 0 {
		h.Disk = nil
	}
	h.Start(false)
}

// The simulated clock starts two minutes before the end of a month.
func TestAnAllowanceHoldsWhateverFailsAndIsRenewed(t *testing.T) {
	w := newTenantWorld(t, 5, 1000, func(d *epoch.Document) {
		d.Budgets[0].Tenants = nil
		d.Budgets[0].Allowances = []epoch.Allowance{{Amount: 30_000, Per: calendar.Day}, {Amount: 20_000, Per: calendar.Month}}
	})
	w.send("a", 100, 0, 1, 2, 3)
	sum := 0.0
	for range 20 {
		sum += w.count(4)
		w.disturb()
	}
	w.Net.Cut = nil
	sum += w.count(39)
	t.Log("admitted in February:", sum)
	if sum > 20_000 || sum < 17_000 {
		t.Fail()
	}
	w.count(1)
	w.Run(10 * time.Millisecond) // the nodes' midnights differ by a millisecond
	early := w.got["a"]
	if sum = w.count(40); sum != w.asked["a"] {
		t.Errorf("March began with %v of %v admitted", sum, w.asked["a"])
	}
	// The total may be below the allowance, because node 0 also lost units that it had reserved for
	// March.
	if sum += early + w.count(30); sum > 20_000 || sum < 17_000 {
		t.Errorf("March admitted %v", sum)
	}
}

func TestATenantsSpentAllowanceLeavesTheClassToOthers(t *testing.T) {
	w := newTenantWorld(t, 3, 300, limitAcme(300, epoch.Allowance{Amount: 1000, Per: calendar.Day}))
	w.send("acme", 200, 0, 1)
	w.send("other", 500, 2)
	w.count(30)
	if w.got["acme"] != 1000 {
		t.Errorf("acme got %v", w.got["acme"])
	}
	h := w.Hosts[0]
	r := enforce.Request{Cost: 1, Tenant: uint64(epoch.IDOf("acme")), Name: "acme"}
	if wait := (&enforce.Ticket{Limiter: h.Budget("b0").Limiter, Request: r}).RetryAfter(h.Reading()); wait.Round(time.Second) != 90*time.Second {
		t.Errorf("90 s before midnight, acme is to wait %v", wait)
	}
	w.expect(10, 0.02, map[string]float64{"other": 300})
}

func TestATenantsLimitAndAllowanceFollowChanges(t *testing.T) {
	w := newTenantWorld(t, 3, 300, nil)
	w.send("acme", 100, 0, 1)
	w.count(5)
	apply := func(amend func(*epoch.Document)) {
		h, d := w.Hosts[2], w.Setup.Document()
		amend(d)
		if _, err := h.Core.Apply(h.Reading(), h.WallMillis(), core.Change{Document: d}); err != nil {
			t.Fatal(err)
		}
		h.Turn(h.Reading(), true)
	}
	apply(limitAcme(50, epoch.Allowance{Amount: 500, Per: calendar.Day}))
	if got := w.count(20); got < 500 || got > 520 { // the change takes a moment to arrive
		t.Errorf("admitted %v of 500", got)
	}
	apply(limitAcme(80, epoch.Allowance{Amount: 800, Per: calendar.Day}))
	if got := w.count(15); got != 300 {
		t.Errorf("admitted %v of 300 more", got)
	}
	apply(func(d *epoch.Document) { d.Budgets[0].Revocable = false })
	w.count(3)
	w.expect(10, 0.1, map[string]float64{"acme": 200})
}
