package demand

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

func TestOnlyReadingsThatStayLateMeanStarvation(t *testing.T) {
	var p StarvationDetector
	now := int64(time.Hour)
	beat := func(late time.Duration) bool {
		now += int64(20*time.Millisecond + late)
		return p.Observe(now, late)
	}
	for i := range 100 {
		if late := [...]time.Duration{10 * time.Second, 0, 0, 0, 0}[i%5]; beat(late) {
			t.Fatalf("starved after reading %d, although only one in five is late", i)
		}
	}
	for range 2 {
		beat(80 * time.Millisecond)
	}
	if !beat(80 * time.Millisecond) {
		t.Error("not starved after three late readings")
	}
	for since := now; beat(0); {
		if time.Duration(now-since) > 2*time.Second {
			t.Fatal("still starved after two seconds of readings on time")
		}
	}
}

func TestAStarvedNodeKeepsItsDemandUpToItsBaseWhileRequestsCome(t *testing.T) {
	const limit, base = 4000 * allocator.Unit, 1000
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1, 3}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		before, seen, want int64
		starved            bool
	}{
		"a node with enough CPU": {500, 100, 100, false},
		"within its base":        {500, 100, 500, true},
		"above its base":         {2000, 100, base, true},
		"more demand":            {500, 2000, 2000, true},
		"no requests":            {500, 0, 0, true},
	} {
		now, l := int64(time.Hour), enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, 0)
		m := New(Config{Classes: 1, Limit: limit, Tick: 200 * time.Millisecond}, now)
		run := func(rate int64) {
			for range 250 {
				now += int64(20 * time.Millisecond)
				for range rate / 50 {
					l.Decide(now, 0, 1)
				}
				m.Read(now, l, nil, false)
				m.Claim(now, alloc, 0, false)
			}
		}
		run(c.before)
		m.Starved = c.starved
		run(c.seen)
		if got := int64(m.Demand[0] / allocator.Unit); got < c.want*95/100 || got > c.want*105/100 {
			t.Errorf("%s: a demand of %d/s, want %d", name, got, c.want)
		}
	}
}

// starvedMeter sets up a meter with a base of 400/s that has run short of CPU under steady traffic of
// 200/s. run offers it a rate, and returns the highest demand.
func starvedMeter(t *testing.T, burst time.Duration) (_ *Meter, run func(rate int64, length time.Duration) int64) {
	const limit, share, step = 2000 * allocator.Unit, 210 * allocator.Unit, 20 * time.Millisecond
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1, 4}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	now, l := int64(time.Hour), enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1, Burst: burst}, 0)
	l.SetSchedule(0, []enforce.Step{{Until: math.MaxInt64, Total: share, Classes: []allocator.Rate{share}}})
	m := New(Config{Classes: 1, Limit: limit, Tick: 200 * time.Millisecond, Pace: Pace{Burst: burst}}, now)
	m.Supplies[0] = Supply{Base: alloc.Base(0, 0), Target: share, Reserve: limit, Satisfied: true, Fetches: true}
	run = func(rate int64, length time.Duration) (highest int64) {
		for range length / step {
			now += int64(step)
			for range rate / 50 {
				l.Decide(now, 0, 1)
			}
			m.Read(now, l, nil, false)
			m.Claim(now, alloc, 0, false)
			highest = max(highest, int64(m.Demand[0]/allocator.Unit))
		}
		return highest
	}
	run(200, 5*time.Second)
	m.Starved = true
	return &m, run
}

func TestAStarvedNodeDoesNotTakeItsBacklogForABurst(t *testing.T) {
	_, run := starvedMeter(t, time.Second)
	run(50, 500*time.Millisecond)
	if got := max(run(500, 240*time.Millisecond), run(200, time.Second)); got > 210 {
		t.Errorf("a demand of %d/s after the node has read its backlog, want the 200/s that clients send", got)
	}
	if got := run(1000, 500*time.Millisecond); got < 950 {
		t.Errorf("a demand of %d/s after a rise to 1000/s", got)
	}
}

func TestAStarvedNodeDoesNotDemandItsBacklogTwice(t *testing.T) {
	_, run := starvedMeter(t, time.Second/2)
	run(150, 2*time.Second)
	if got := max(run(250, 2*time.Second), run(200, time.Second)); got < 240 || got > 255 {
		t.Errorf("a demand of %d/s, want the 200/s that clients send and 50/s for the backlog", got)
	}
}

func TestABacklogIsNoBurstAfterTheShortageHasEnded(t *testing.T) {
	m, run := starvedMeter(t, time.Second/2)
	run(50, 500*time.Millisecond)
	run(500, 240*time.Millisecond)
	run(200, starvedFor)
	m.Starved = false
	if got := run(200, 2*time.Second); got > 200+36+50 {
		t.Errorf("a demand of %d/s, want at most the 200/s that clients send, their backlog of 72 over 2 s, and a slow refill of 50/s", got)
	}
}
