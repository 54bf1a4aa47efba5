package contention

import (
	"fmt"
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim"
)

// maxWeight keeps weighted sums far from overflowing an int64.
const maxWeight = 1_000_000

// Identifiers of the independent random number streams, one for each source of noise.
const (
	streamMix = iota
	streamHigh
	streamLegit
	streamFlood
	streamBurst
	streamRotate
)

// randomSource returns the deterministic random source for one stream, cycle and place.
func randomSource(seed uint64, stream, cycle, place int) sim.Rand {
	h := sim.Hash(seed)
	h.Add(uint64(stream))
	h.Add(uint64(cycle))
	h.Add(uint64(place))
	return sim.NewRand(uint64(h))
}

// one is 1.0 in the fixed-point format of factors.
const one = 1 << 20

// normal returns an approximately standard normal number in fixed point. It sums twelve uniform
// numbers, so the result is within six standard deviations of 0.
func normal(seed uint64, stream, cycle, place int) int64 {
	r := randomSource(seed, stream, cycle, place)
	sum := int64(-6 * one)
	for range 12 {
		sum += r.Int64N(one)
	}
	return sum
}

// mulDiv returns x*num/den, rounded down. No argument may be negative, and the result must fit in
// an int64.
func mulDiv(x, num, den int64) int64 { return wide.MulDiv(x, num, den, math.MaxInt64) }

// distribution splits a total over the places: place i gets the fraction part[i]/sum.
type distribution struct {
	part []int64
	sum  int64
}

func newDistribution(part []int64) distribution {
	s := distribution{part: part}
	for _, p := range part {
		s.sum += p
	}
	return s
}

// of returns the fraction of the total rate whole that place i gets.
func (s *distribution) of(whole allocator.Rate, i int) int64 {
	if s.part[i] == 0 {
		return 0
	}
	return mulDiv(int64(whole), s.part[i], s.sum)
}

// state is the demand of one cycle and the values that carry over to the next.
type state struct {
	cycle              int
	high, legit, flood []allocator.Rate
	drift              [Classes][]int64 // autoregressive noise, in fixed point
	burst              []bool           // by place: whether a burst is in progress
	at                 int              // index of the place that the rotating flood targets
}

// rewind goes back to before the first cycle.
func (t *Trace) rewind() {
	n := len(t.places)
	t.now = state{
		cycle: -1, high: make([]allocator.Rate, n), legit: make([]allocator.Rate, n), flood: make([]allocator.Rate, n),
		drift: [Classes][]int64{make([]int64, n), make([]int64, n)}, burst: make([]bool, n), at: -1,
	}
}

// seek advances the trace to cycle n, rewinding first if n is in the past.
func (t *Trace) seek(n int) {
	if n < 0 {
		panic(fmt.Sprintf("contention: cycle %d", n))
	}
	if n < t.now.cycle {
		t.rewind()
	}
	for t.now.cycle < n {
		t.next()
	}
}

func (t *Trace) next() {
	s := &t.now
	s.cycle++
	t.advanceRandomState()
	high := t.part(allocator.Rate(mulDiv(int64(t.limit), ReserveHighPPM, hundredPercent)), t.scenario.High.Demand)
	flood := t.flood()
	for i := range t.places {
		s.high[i] = allocator.Rate(mulDiv(t.mix.of(high, i), t.highShape(i), one))
		legit := max(0, one+s.drift[Low][i])
		if t.scenario.Sun != nil {
			legit = mulDiv(legit, t.sun(i), one)
		}
		s.legit[i] = allocator.Rate(mulDiv(t.mix.of(t.part(t.limit, t.scenario.Legit), i), legit, one))
		fresh := max(0, one+normal(t.seed, streamFlood, s.cycle, i)/20)
		s.flood[i] = allocator.Rate(mulDiv(t.floodAt(flood, i), fresh, one))
	}
}

// hundredPercent is 100 % as a config.Percent.
const hundredPercent = int64(config.Whole)

func (t *Trace) part(of allocator.Rate, p config.Percent) allocator.Rate {
	return allocator.Rate(mulDiv(int64(of), int64(p), hundredPercent))
}

// advanceRandomState updates the state that depends on the previous cycle: the noise, the bursts
// and the position of a rotating flood.
func (t *Trace) advanceRandomState() {
	s := &t.now
	for k, stream := range [Classes]int{streamHigh, streamLegit} {
		for i := range t.places {
			e := normal(t.seed, stream, s.cycle, i) / 10
			if s.cycle > 0 {
				e = (700*s.drift[k][i] + 714*e) / 1000 // 0.7^2 + 0.714^2 = 1
			}
			s.drift[k][i] = e
		}
	}
	if x := t.scenario.Bursts; x != nil {
		t.burst(x)
	}
	if s.cycle%int(t.scenario.Flood.Stay) == 0 {
		r := randomSource(t.seed, streamRotate, s.cycle, 0)
		if s.at < 0 {
			s.at = r.IntN(len(t.places))
		} else {
			s.at = (s.at + 1 + r.IntN(len(t.places)-1)) % len(t.places)
		}
	}
}

// burst starts and ends bursts at random.
func (t *Trace) burst(x *Bursts) {
	s := &t.now
	begin, end := int(x.Begin/percent), int(x.End/percent)
	begins := begin
	if s.cycle == 0 {
		begins = 100 * begin / (begin + end) // the long-run percentage of places in a burst
	}
	for i := range t.places {
		r := randomSource(t.seed, streamBurst, s.cycle, i)
		if s.burst[i] {
			s.burst[i] = !r.Chance(end)
		} else {
			s.burst[i] = r.Chance(begins)
		}
	}
}

// flood returns the total flood in this cycle, before noise.
func (t *Trace) flood() allocator.Rate {
	if x := t.scenario.Pulse; x != nil && int64(t.now.cycle)%x.Every >= x.Stays {
		return t.part(t.limit, x.Low)
	}
	return t.part(t.limit, t.scenario.Flood.Part)
}

// floodAt returns how much of the total flood rate arrives at place i.
func (t *Trace) floodAt(flood allocator.Rate, i int) int64 {
	switch {
	case t.scenario.Flood.At != rotating:
		return t.flooded.of(flood, i)
	case i == t.now.at:
		return int64(flood)
	}
	return 0
}

// highShape returns the factor by which the high class's current demand at place i differs from its
// mean demand at that place.
func (t *Trace) highShape(i int) int64 {
	s, x := &t.now, t.scenario
	f := max(0, one+s.drift[High][i])
	hot := t.floodTarget[i]
	if x.Flood.At == rotating {
		hot = i == s.at
	}
	if hot {
		f = mulDiv(f, int64(x.High.Hot), hundredPercent)
	}
	if x.Crowd != nil && t.crowded[i] {
		f = mulDiv(f, hundredPercent+x.Crowd.now(int64(s.cycle)*t.speedup), hundredPercent)
	}
	if x.Bursts != nil && s.burst[i] {
		f = mulDiv(f, int64(x.Bursts.To), hundredPercent)
	}
	if x.Sun != nil {
		f = mulDiv(f, t.sun(i), one)
	}
	return f
}

// now returns the crowd's extra demand in a cycle, as a config.Percent.
func (x *Crowd) now(cycle int64) int64 {
	at, more := cycle%x.Every-x.Begins, int64(x.More)
	switch {
	case at < 0:
		return 0
	case at < x.Rises:
		return at * more / x.Rises
	case at < x.Rises+x.Stays:
		return more
	case at < x.Rises+x.Stays+x.Falls:
		return (x.Rises + x.Stays + x.Falls - at) * more / x.Falls
	}
	return 0
}

// sun returns the time-of-day factor for place i's demand: a sine wave around 1 that peaks at
// 18:00.
func (t *Trace) sun(i int) int64 {
	x := t.scenario.Sun
	minute := (int64(t.now.cycle)*t.speedup+x.Begins)*minutesPerDay/x.Day + int64(t.places[i].Offset/time.Minute)
	return one + sine(minute-minutesPerDay/2)*int64(x.Swing)/hundredPercent
}

// minutesPerDay is also the period of [sine].
const minutesPerDay = 1440

// sine returns a fixed-point sine; a full circle is 1440 minutes. It uses Bhaskara's formula,
// whose error is below 0.0017.
func sine(angle int64) int64 {
	const half = minutesPerDay / 2
	angle = (angle%minutesPerDay + minutesPerDay) % minutesPerDay
	sign := int64(1)
	if angle >= half {
		angle, sign = angle-half, -1
	}
	p := angle * (half - angle)
	return sign * 16 * p * one / (5*half*half - 4*p)
}
