package contention

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/topology"
)

// short returns a short simulation over five cities.
func short(scenario string) Simulation {
	c := DefaultSimulation()
	c.Scenario = scenario
	c.Topology = topology.Five()
	c.Limit = 2000
	c.Cycle = time.Second
	c.Cycles = 8
	return c
}

func mustRun(t *testing.T, c Simulation) Result {
	t.Helper()
	r, err := c.Run()
	if err != nil {
		t.Fatal(err)
	}
	if r.Violation != "" || r.PeakPPM > 1_000_000 || r.PeakPPM < 990_000 {
		t.Errorf("%s: objection %q, peak %d ppm", c.Scenario, r.Violation, r.PeakPPM)
	}
	return r
}

func TestSharingServesMoreThanBasesAloneAndTheBudgetHolds(t *testing.T) {
	for _, name := range []string{"S2", "S4", "S5", "S8"} {
		c := short(name)
		c.Limit, c.Cycles = 1000, 6
		shared := mustRun(t, c)
		c.Static = true
		alone := mustRun(t, c)
		if r := (Row{Subak: scoreOf(c, shared), Static: scoreOf(c, alone)}); r.Subak.High < r.due() {
			t.Errorf("%s: %.1f %% of the high class served, %.1f %% are due", name, r.Subak.High, r.due())
		}
		// Without sharing, the flooded place cannot use the capacity that the other places leave
		// idle.
		if name == "S4" && (shared.Low.Percent() < alone.Low.Percent()+5 || shared.Used < 1.1*alone.Used) {
			t.Errorf("S4: sharing %+v, bases alone %+v: no gain", shared, alone)
		}
		if f := shared.Used / shared.Contended; f < 0.88 || f > 1.02 {
			t.Errorf("%s: %.3f of the budget used while it was all asked for", name, f)
		}
	}
}

func TestOfferedLoadMatchesTheTrace(t *testing.T) {
	c := short("S3")
	r := mustRun(t, c)
	trace, err := New("S3", c.Topology, c.Limit, c.Seed)
	if err != nil {
		t.Fatal(err)
	}
	var want [3]float64
	dst, legit := make([]allocator.Rate, 10), make([]allocator.Rate, 5)
	for n := range c.Cycles {
		trace.Cycle(n, dst)
		trace.Legit(n, legit)
		for i := range 5 {
			want[0] += float64(dst[i]) / 1e6
			want[1] += float64(dst[5+i]) / 1e6
			want[2] += float64(legit[i]) / 1e6
		}
	}
	for i, got := range []Served{r.High, r.Low, r.Legit} {
		// The count of each class at each node may be off by one request: one not yet offered, or
		// one carried over from the warm-up.
		if math.Abs(got.Offered-want[i]) > 6 {
			t.Errorf("part %d: %.1f requests offered, the trace asks for %.1f", i, got.Offered, want[i])
		}
		if got.Admitted > got.Offered {
			t.Errorf("part %d: %.1f admitted of %.1f", i, got.Admitted, got.Offered)
		}
	}
}

// Insurance takes nothing from a reserve that is in use, so it needs a scenario in which the low
// class borrows. The high class gains nothing there, because it recalls its reserve in time.
func TestInsuranceWithholdsCapacityFromTheLowClassOnly(t *testing.T) {
	c := short("S7")
	insured := mustRun(t, c)
	c.InsurancePPM = 0
	bare := mustRun(t, c)
	if insured.High.Percent() < bare.High.Percent() || insured.Low.Percent() >= bare.Low.Percent() || insured.Used >= bare.Used {
		t.Errorf("insured %+v, not insured %+v", insured, bare)
	}
}

func TestPacketDelaysFollowTheTopology(t *testing.T) {
	c := short("S4")
	p, err := c.begin()
	if err != nil {
		t.Fatal(err)
	}
	for i, row := range c.Topology.OneWay {
		for j, d := range row {
			if p.Setup.Delay[i][j] != int64(d) {
				t.Errorf("%d to %d takes %d ns, want %s", i, j, p.Setup.Delay[i][j], d)
			}
		}
	}
}

func TestASimulationIsDeterministic(t *testing.T) {
	c := short("S6")
	a, b := mustRun(t, c), mustRun(t, c)
	c.Seed = 2
	if other := mustRun(t, c); a != b || a == other {
		t.Errorf("seed 1: %+v, then %+v; seed 2: %+v", a, b, other)
	}
}

func TestStaticNodesEnforceTheirBasesAndNothingElse(t *testing.T) {
	c := short("S4")
	for _, c.Static = range []bool{true, false} {
		p, err := c.begin()
		if err != nil {
			t.Fatal(err)
		}
		d := p.Setup.Document()
		a, err := allocator.New(d.Budgets[0].Spec)
		if err != nil {
			t.Fatal(err)
		}
		apart := false
		for n := range c.Cycles {
			p.offer(n)
			p.RunUntil(p.Now + int64(c.Cycle))
			for i, h := range p.Hosts {
				apart = apart || h.Share("b0") != a.NodeBase(i)
			}
		}
		if apart == c.Static {
			t.Errorf("static %v: shares other than bases: %v", c.Static, apart)
		}
	}
}

func TestASimulationDetectsAnOvercommittedBudget(t *testing.T) {
	p, err := short("S1").begin()
	if err != nil {
		t.Fatal(err)
	}
	p.Budgets[0].Limit--
	p.offer(0)
	p.RunUntil(p.Now + int64(time.Second))
	p.account()
	if r := p.end(); !strings.HasPrefix(r.Violation, "budget at ") || r.PeakPPM < 1_000_000 {
		t.Errorf("objection %q, peak %d", r.Violation, r.PeakPPM)
	}
}

func TestInvalidSimulationSettingsAreExplained(t *testing.T) {
	for want, change := range map[string]func(c *Simulation){
		"one of S1":               func(c *Simulation) { c.Scenario = "S0" },
		"cycle 1ms":               func(c *Simulation) { c.Cycle = time.Millisecond },
		"0 cycles":                func(c *Simulation) { c.Cycles = 0 },
		"from cycle -1":           func(c *Simulation) { c.First = -1 },
		"hastened 0 times":        func(c *Simulation) { c.Speedup = 0 },
		"at most 1000000/s":       func(c *Simulation) { c.Limit = 2_000_000 },
		"insurance above 1000000": func(c *Simulation) { c.InsurancePPM = 1_000_001 },
	} {
		c := short("S1")
		change(&c)
		if _, err := c.Run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
