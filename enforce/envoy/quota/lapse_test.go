package quota

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

// busyFleet returns Envoys that receive requests at the given rates and share 1000/s. They start a
// second apart, so they report at different times.
func busyFleet(t *testing.T, seed uint64, ttl time.Duration, rates ...float64) *fleet {
	f := newFleet(t, seed, len(rates), 1000*allocator.Unit)
	cfg := f.planner.cfg
	cfg.TTL = ttl
	f.planner.renew(f.now, cfg, f.planner.limits)
	for i, m := range f.envoys {
		m.rate, m.id = rates[i], f.envoys[0].id
		f.run(time.Second)
	}
	f.run(30*time.Second + time.Duration(f.rng.Int64N(5*sec)))
	return f
}

// wantSteady runs the simulation for d, and fails if any Envoy's assigned rate falls below 97% of
// the rate that it uses at the start.
func (f *fleet) wantSteady(d time.Duration) {
	f.t.Helper()
	var had []float64
	for _, m := range f.envoys {
		had = append(had, min(m.rate, f.rate(m)))
	}
	for start := f.now; f.now < start+int64(d); f.step() {
		for i, m := range f.envoys {
			if got := f.rate(m); got == 0 || got < 0.97*had[i] {
				f.t.Fatalf("after %v Envoy %d has %.0f/s, and had %.0f/s", time.Duration(f.now-start), i, got, had[i])
			}
		}
	}
}

func TestNothingLapsesBetweenReports(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 2 * time.Second, TTLMax} {
		f := busyFleet(t, 1, ttl, 900, 700, 100, 2)
		for i, m := range f.envoys {
			if !m.assigned || m.lapsed > 0 {
				t.Errorf("ttl %v: Envoy %d (assigned: %v) refused everything for %v", ttl, i, m.assigned, m.lapsed)
			}
		}
	}
}

func TestTheNodeSeesEvenDemandBetweenReports(t *testing.T) {
	f := busyFleet(t, 2, TTLMax, 2000)
	var before, after [1]enforce.Counts
	for range 1000 {
		f.limiter.Counts(before[:])
		f.run(50 * time.Millisecond)
		f.limiter.Counts(after[:])
		if n := after[0].Offered - before[0].Offered; n < 90 || n > 110 {
			t.Fatalf("%d requests counted in 50 ms, want about 100", n)
		}
	}
}

func TestANewEnvoyGetsIdleCapacityBeforeItsDemandIsKnown(t *testing.T) {
	f := busyFleet(t, 3, TTLMax, 200, 0)
	f.envoys[1].rate = 100
	f.until(time.Second, "it has what it needs", func() bool { return f.rate(f.envoys[1]) >= 100 })
}

func TestAShortDipOfTheShareDoesNotLastATimeToLive(t *testing.T) {
	f := busyFleet(t, 4, TTLMax, 2000)
	f.share /= 2
	f.until(time.Second, "the Envoy follows", func() bool { return f.enforced() <= 500 })
	f.share *= 2
	f.until(1500*time.Millisecond, "it has the share again", func() bool { return f.enforced() > 990 })
}

// hangUp closes a stream so that both sides notice.
func (f *fleet) hangUp(m *member) {
	f.planner.close(f.now, m.stream)
	m.in = nil
	m.out = nil
	m.stream = 0
}

func TestALostStreamCostsAnEnvoyNothing(t *testing.T) {
	for _, seed := range seeds(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := busyFleet(t, seed, TTLMax, 900, 700, 100)
			f.hangUp(f.envoys[seed%3])
			f.wantSteady(20 * time.Second)
		})
	}
}

// restart kills the node. The new incarnation loads the persisted assignments, and accepts streams
// after the duration down.
func (f *fleet) restart(down time.Duration) {
	former, delegated, cfg := f.planner.assignments(), f.limiter.Schedule().Delegated(f.now, nil), f.planner.cfg
	for _, m := range f.envoys {
		m.in = nil
		m.out = nil
		m.stream = 0
		m.down = f.now + int64(down)
	}
	f.limiter = enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, f.now)
	f.limiter.Schedule().Reserve(f.now, delegated, f.now+int64(down+cfg.Hold()))
	f.schedule()
	f.planner = newPlanner(cfg, onlyLimits{f.limiter})
	f.planner.inherit(former, f.now-f.rng.Int64N(persistInterval))
}

func TestARestartOfTheNodeCostsAnEnvoyNothing(t *testing.T) {
	for _, seed := range seeds(16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := busyFleet(t, seed, TTLMax, [][]float64{{900, 700, 100}, {300, 50, 2}}[seed%2]...)
			f.restart(time.Duration(seed/4+1) * time.Second)
			f.wantSteady(25 * time.Second)
		})
	}
}

func TestEnvoysThatLookTheSameResumeWhatEachOfThemHas(t *testing.T) {
	f := newFleet(t, 1, 3, 1000*allocator.Unit)
	f.lookAlike(1)
	for _, m := range f.envoys {
		m.rate = 900
	}
	f.run(30 * time.Second)
	f.restart(time.Second)
	f.wantSteady(25 * time.Second)
}

// lookAlike makes the Envoys hard to tell apart: all get the same bucket id, and the parameter
// names is the number of distinct names that they share. It also sets the longest time to live.
func (f *fleet) lookAlike(names int) {
	cfg := f.planner.cfg
	cfg.TTL = TTLMax
	f.planner.renew(f.now, cfg, f.planner.limits)
	for i, m := range f.envoys {
		m.id = f.envoys[0].id
		m.name = fmt.Sprint(i % names)
		m.sim.refills = true
	}
}

// The assertion is in fleet.check, which verifies the sum of the rates at every step.
func TestTheShareIsNotExceededWhicheverEnvoyReconnects(t *testing.T) {
	var resumed uint64
	for _, seed := range seeds(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := newFleet(t, seed, 4, 200*allocator.Unit)
			f.lookAlike(1 << (seed % 3))
			f.loss = 0.002
			for range 25 {
				m := f.envoys[f.rng.IntN(len(f.envoys))]
				switch f.rng.IntN(8) {
				case 0:
					resumed += f.planner.counters.resumed
					f.restart(time.Duration(f.rng.Int64N(6 * sec)))
				case 1, 2:
					f.cut(m)
					m.down += f.rng.Int64N(2) * f.rng.Int64N(12*sec)
				case 3: // the Envoy itself restarts
					f.cut(m)
					clear(m.sim.buckets)
					m.due = math.MaxInt64
				case 4:
					f.share = allocator.Rate(50+f.rng.Int64N(151)) * allocator.Unit
				default:
					m.rate = 150 * f.rng.Float64()
				}
				f.run(time.Duration(f.rng.Int64N(8 * sec)))
			}
			resumed += f.planner.counters.resumed
			if f.worst > 200/4+4 {
				t.Errorf("%.0f requests above the share in a window, want at most a quarter of the burst and one each", f.worst)
			}
		})
	}
	if resumed < uint64(len(seeds(24)))*5/6 {
		t.Errorf("only %d assignments were resumed: the faults do not reach what is tested", resumed)
	}
}
