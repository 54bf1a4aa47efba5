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
)

func TestSkippingIdleReadingsChangesNoEstimate(t *testing.T) {
	const limit, step = 100 * allocator.Unit, int64(100 * time.Millisecond)
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(20) {
		random, now := rand.New(rand.NewPCG(seed, 0)), step
		l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, now)
		l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: limit, Classes: []allocator.Rate{limit}}})
		cfg := Config{Classes: 1, Limit: limit, Tick: 200 * time.Millisecond}
		m, awake, rested := New(cfg, now), New(cfg, now), 0
		run := func(steps, most int) {
			for range steps {
				now += step
				for range random.IntN(most + 1) {
					l.DecideRequest(now, &enforce.Request{Cost: 1, Client: random.Uint64N(4)}, nil)
				}
				wantJump, wantBusy := awake.Read(now, l, nil, false)
				awake.Claim(now, alloc, 0, false)
				awake.idle = idleRun{}
				jump, busy := m.Read(now, l, nil, false)
				if m.Idle() {
					rested++
				} else {
					m.Claim(now, alloc, 0, false)
				}
				if jump != wantJump || busy != wantBusy || !slices.Equal(m.Demand, awake.Demand) || !m.Pressure.Equal(awake.Pressure) {
					t.Fatalf("seed %d at %v: demand %v and jump %v, without idling %v and %v", seed, time.Duration(now), m.Demand, jump, awake.Demand, wantJump)
				}
			}
		}
		for range 10 {
			run(random.IntN(1500), 0)
			if random.IntN(2) == 0 { // a new epoch
				old := m
				m = New(cfg, now)
				m.Continue(&old, []int{0}, true)
			}
			run(1+random.IntN(50), 1<<random.IntN(7))
		}
		if rested == 0 {
			t.Errorf("seed %d: the meter never went idle", seed)
		}
	}
}
