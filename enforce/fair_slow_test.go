// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

// limitCase is a rate limit under test. Its bucket has the size that an overloaded node uses by
// default.
type limitCase struct {
	rate   float64 // per second
	period time.Duration
	seed   uint64
}

// forLimits checks a property for pseudo-random limits: 1/min to 1,000/min, and 10/s to 200/s.
func forLimits(t *testing.T, property func(*testing.T, limitCase)) {
	for seed := range uint64(24) {
		x := rand.New(rand.NewPCG(seed, 0)).Float64()
		p := limitCase{math.Pow(1000, x) / 60, time.Minute, seed}
		if seed < 2 {
			p.rate = math.Pow(60, float64(seed)) / 60
		} else if seed%4 == 0 {
			p.rate, p.period = 10*math.Pow(20, x), time.Second
		}
		t.Run(fmt.Sprintf("seed %d, %.0f in %v", seed, p.rate*p.period.Seconds(), p.period), func(t *testing.T) { property(t, p) })
	}
}

func (p limitCase) harness(t *testing.T) *harness {
	rate := allocator.Rate(p.rate * 1e6)
	cfg := fairClass(tenant.FairConfig{Capacity: rate})
	cfg.Burst = enforce.DefaultBurstFor(p.period)
	g := newHarness(t, cfg, nil)
	g.rng = rand.New(rand.NewPCG(p.seed, 1))
	g.l.SetLeeway(enforce.Leeway{Deep: p.rate < 5})
	g.l.Schedule().Set(0, forever(rate))
	return g
}

// secondsFor returns the seconds in which the limit admits the given number of requests, at least
// 100.
func (p limitCase) secondsFor(requests float64) int64 { return max(int64(requests/p.rate), 100) }

func TestFairSmallClientsPassAtAnyRate(t *testing.T) {
	forLimits(t, func(t *testing.T, p limitCase) {
		for _, small := range []*sender{{name: "tenant"}, {name: "flood", flow: at(1, 0)}, {name: "flood", flow: at(0, 1)}} {
			g := p.harness(t)
			flood := &sender{name: "flood", rate: p.rate * (2 + 4*g.rng.Float64()), client: p.seed % 2}
			small.rate, small.client = p.rate*(0.05+0.15*g.rng.Float64()), 2
			g.measure(p.secondsFor(1500), flood, small)
			g.passes(0.96, small)
			g.between("part used", total(flood, small)/p.rate, 0.98, 1.03)
		}
	})
}

func TestFairWaitingPaysAtAnyRate(t *testing.T) {
	forLimits(t, func(t *testing.T, p limitCase) {
		workers := 1 + int(p.seed%3*p.seed%7)
		play := func(waits bool) (g *harness, polite, other float64) {
			var all []*sender
			for i := range 2 * workers {
				all = append(all, &sender{name: fmt.Sprint(i / workers), rate: 10 * p.rate / float64(workers), client: uint64(1 + i), polite: i < workers || waits})
			}
			g = p.harness(t)
			g.measure(p.secondsFor(1500), all...)
			return g, 2 * total(all[:workers]...) / p.rate, 2 * total(all[workers:]...) / p.rate
		}
		_, _, waiting := play(true)
		g, polite, impatient := play(false)
		g.between("polite, of its part", polite, 0.95, 1.15)
		g.between("impatient, of its part", impatient, 0.85, waiting)
	})
}

// Whatever happened before, a Retry-After must not exceed the time needed to earn the tokens for
// the request and for its tenant's other waiting requests. The hard case is the first refusals
// after an idle period.
func TestFairRetryAfterIsNoLongerThanNeededAtAnyRate(t *testing.T) {
	forLimits(t, func(t *testing.T, p limitCase) {
		g, r := p.harness(t), requestOf("a", 1)
		for range 10 {
			g.run(p.secondsFor(100), &sender{name: "a", rate: p.rate / 100})
			for range 5 {
				for g.l.DecideRequest(g.now, &r, nil).OK {
				}
				var told time.Duration
				for ahead := range 1 + g.rng.IntN(4) {
					if ahead > 0 {
						g.l.DecideRequest(g.now, &r, nil)
					}
					told = ticket(g.l, r).StaggeredRetryAfter(g.now)
					if tokens := ticket(g.l, r).RetryAfter(g.now); told < tokens || (told-tokens).Seconds() > float64(ahead)/p.rate {
						t.Fatalf("Retry-After %v, with tokens %v away and %d requests ahead", told, tokens, ahead)
					}
				}
				g.now += int64(told)
			}
		}
	})
}

func TestFairParallelCallsToOneURLPassWithTwoRetries(t *testing.T) {
	g, r := limitCase{1, time.Minute, 0}.harness(t), requestOf("a", 1)
	r.Client = 7
	var due, refusals [10]int64
	for second := range int64(60) {
		for i := range due {
			if due[i] == second && !g.l.DecideRequest(second*1e9, &r, nil).OK {
				due[i] += int64(max(1, math.Ceil(ticket(g.l, r).StaggeredRetryAfter(second*1e9).Seconds())))
				refusals[i]++
			}
		}
	}
	if slices.Max(refusals[:]) > 2 || slices.Max(due[:]) > 16 {
		t.Errorf("admitted in seconds %v, after %v refusals", due, refusals)
	}
}

func TestFairParallelCallsThatWaitPayNoFeeAtAnyRate(t *testing.T) {
	forLimits(t, func(t *testing.T, p limitCase) {
		g, all := p.harness(t), []*sender{{name: "one", rate: 10 * p.rate, client: 1, polite: true}}
		for range 5 {
			all = append(all, &sender{name: "five", rate: 2 * p.rate, client: 1, polite: true})
		}
		g.measure(p.secondsFor(1000), all...)
		g.between("five parallel calls to one", total(all[1:]...)/all[0].got, 0.92, 1.08)
	})
}
