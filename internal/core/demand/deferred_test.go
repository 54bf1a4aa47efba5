package demand

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/core/pace"
)

// meterWithLimiter is a budget of 100/s at one node.
type meterWithLimiter struct {
	Meter
	limiter *enforce.Limiter
	alloc   *allocator.Allocator
}

func newMeterWithLimiter(t *testing.T, p pace.Pace, now int64) *meterWithLimiter {
	const limit = 100 * allocator.Unit
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, now)
	l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: limit, Classes: []allocator.Rate{limit}}})
	m := &meterWithLimiter{New(Config{Classes: 1, Limit: limit, Tick: 200 * time.Millisecond, Pace: p}, now), l, alloc}
	m.Supplies[0] = Supply{Base: limit, Most: limit, Fetches: true, Satisfied: true}
	return m
}

func (m *meterWithLimiter) read(now int64) (jumped bool) {
	jumped, _ = m.Read(now, m.limiter, nil, false)
	if !m.Idle() {
		m.Claim(now, m.alloc, 0, false)
	}
	return jumped
}

func TestDeferringEmptyReadingsChangesNoEstimate(t *testing.T) {
	const step = int64(20 * time.Millisecond)
	deferrals := 0
	for seed := range uint64(tier.Pick(2, 40, 400)) {
		random, now, p := rand.New(rand.NewPCG(seed, 0)), step, pace.Pace{Burst: time.Second}
		regular, deferring := newMeterWithLimiter(t, p, now), newMeterWithLimiter(t, p, now)
		for range 200 {
			requests, client := []int{0, 0, 0, 1, 1, 5, 300}[random.IntN(7)], random.Uint64N(2)
			for range requests {
				regular.limiter.DecideRequest(now, &enforce.Request{Cost: 1, Client: client}, nil)
				deferring.limiter.DecideRequest(now, &enforce.Request{Cost: 1, Client: client}, nil)
			}
			for gap := 1 + random.IntN(60); gap > 0; gap-- {
				now += step
				if want, got := regular.read(now), deferring.read(now); got != want || !slices.Equal(deferring.Demand, regular.Demand) {
					t.Fatalf("seed %d at %v: demand %v and jump %v, without deferring %v and %v", seed, time.Duration(now), deferring.Demand, got, regular.Demand, want)
				}
				if !deferring.CanDefer() {
					continue
				}
				deferrals++
				deferring.ReadEmpty(now) // it already has this reading
				for range random.IntN(10) {
					now += step
					regular.read(now)
					deferring.ReadEmpty(now)
				}
			}
		}
	}
	if deferrals == 0 {
		t.Error("no reading was deferred")
	}
}

func TestReadingsAreNotDeferredWhileTheDemandCanChangeWithoutARequest(t *testing.T) {
	const step = int64(100 * time.Millisecond)
	request := enforce.Request{Cost: 1}
	for name, x := range map[string]struct {
		pace    pace.Pace
		disturb func(l *enforce.Limiter, now int64) // may be nil
		gap     int64                               // before the last reading
		defers  bool
	}{
		"an earlier request":       {gap: step, defers: true},
		"a stall of the process":   {gap: 10 * step},
		"demand follows the level": {pace: pace.Pace{Kind: pace.SlowVariableCost, Interval: time.Second}, gap: step},
		"a claim after a refusal":  {pace: pace.Pace{Claim: time.Minute}, gap: step, disturb: func(l *enforce.Limiter, _ int64) { l.Report(0, 0, 1) }},
	} {
		now := step
		x.pace.Burst = time.Second
		m := newMeterWithLimiter(t, x.pace, now)
		m.Supplies[0].Fetches = false
		for i := range 30 {
			now += step
			if i == 27 {
				m.limiter.DecideRequest(now, &request, nil)
			}
			if i == 27 && x.disturb != nil {
				x.disturb(m.limiter, now)
			}
			m.read(now)
		}
		m.read(now + x.gap)
		if m.CanDefer() != x.defers {
			t.Errorf("%s: can defer: %v", name, !x.defers)
		}
	}
}
