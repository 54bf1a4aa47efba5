// Package meter estimates demand from counts of offered work. The estimate is a moving average that
// follows large changes immediately and is otherwise stable. It uses only integers, so it is
// deterministic.
//
// Its API may change at any time.
//
// A jump is a change that exceeds both 4 sigma and JumpPPM over the last 1, 4 or 16 intervals. A
// large step shows in one interval; a small step needs more counts to stand out from noise. Sigma
// is that of a Poisson process, scaled by the measured dispersion (from unequal costs and bursts).
// After a jump, the estimate is the plain mean since the jump, until that period reaches the moving
// average's time constant.
//
// A Meter is not safe for concurrent use.
package meter

import (
	"math"
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/wide"
)

// Config tunes a demand estimate. The zero value means the defaults.
type Config struct {
	// Tick is the length of the allocation cycle; 0 means 200 ms. Update is normally called several
	// times per tick. The durations below are multiples of Tick.
	Tick time.Duration
	// SmoothTicks is the time constant of the moving average, in ticks. 0 means 10. A higher value
	// gives a steadier estimate that follows small changes more slowly.
	SmoothTicks int64
	// JumpPPM is the minimum relative change, in parts per million, that is adopted immediately
	// instead of being smoothed, provided that it also exceeds 4 sigma of the noise. 0 means
	// 50,000.
	JumpPPM int64
	// BandPPM is how far, in parts per million, the estimate must move from the published value
	// before that value changes. 0 means 20,000. A higher value saves messages and reduces
	// accuracy.
	BandPPM int64
}

func (c Config) withDefaults() Config {
	set := func(v *int64, to int64) {
		if *v <= 0 {
			*v = to
		}
	}
	if c.Tick <= 0 {
		c.Tick = 200 * time.Millisecond
	}
	set(&c.SmoothTicks, 10)
	set(&c.JumpPPM, 50_000)
	set(&c.BandPPM, 20_000)
	return c
}

const (
	ppm = 1_000_000
	// Intervals shorter than intervalMin are added up, because their rates would be noise.
	intervalMin = int64(5 * time.Millisecond)
	// offeredMax caps the count of one interval, so that the squares in the variance do not
	// overflow.
	offeredMax = int64(1) << 40
	history    = 16
	stepMin    = 2
	// If the history contains at least noisyJumps jumps, they are treated as noise. A single pulse
	// of demand causes only two jumps.
	noisyJumps = 4
	// Each interval has the weight 1/noiseGain in the moving average of the dispersion (variance
	// divided by mean). A spike, which is a jump that lasts only one interval, has the higher
	// weight 1/spikeGain, because spikes are rare and certain to be noise.
	noiseGain, spikeGain = 32, 4
	// spikeWait is the number of intervals after a spike during which the spike may be reclassified
	// as the start of a lasting rise, which a stall of the sender interrupted.
	spikeWait = 3
)

// Meter is the estimate of one demand.
type Meter struct {
	cfg     Config
	started bool
	last    int64 // time of the last update; lease clock
	carry   int64 // units carried over from intervals shorter than intervalMin

	est        int64  // micro-units per second
	age        int64  // ns that the estimate averages over, at most SmoothTicks ticks
	lead       int64  // extra micro-units added to the published demand after a step up
	justJumped bool   // a jump was detected in the newest interval, which may contain only part of the change
	jumps      uint16 // bit set of the recent intervals in which a jump was detected, the newest in bit 0

	prior, priorAge int64 // est and age before the newest jump
	disp            int64 // dispersion: the variance divided by the mean, in micro-units; at least one unit

	dispBeforeSpike int64 // disp before the newest spike
	spikeLeft       int   // remaining intervals in which dispBeforeSpike may be restored

	ring      [history]interval // [0] is the newest
	filled    int
	published allocator.Rate
}

type interval struct{ units, ns int64 }

// New returns a meter without any samples.
func New(cfg Config) *Meter {
	return &Meter{cfg: cfg.withDefaults(), disp: ppm}
}

// Update takes the units offered since the last call. It returns the demand to publish, and whether
// the demand jumped and should be sent to peers at once. A jump is published one Update after it
// first appears, when its full size is known, so a spike within a single interval is never
// published as a jump. The first call only starts the clock. Negative counts are treated as 0.
func (m *Meter) Update(now, offered int64) (demand allocator.Rate, jumped bool) {
	offered = min(max(offered, 0), offeredMax)
	if !m.started {
		m.started, m.last = true, now
		return m.published, false
	}
	m.carry = min(m.carry+offered, offeredMax)
	dt := now - m.last
	if dt < intervalMin {
		return m.published, false
	}
	x := interval{m.carry, dt}
	m.last, m.carry = now, 0
	m.push(x)
	jumped = m.follow(x)
	if m.justJumped {
		return m.published, false // the next interval shows the size of the jump
	}
	return m.publish(jumped)
}

// follow updates the estimate and reports whether it jumped.
//
// A lasting change of demand (a step) must not raise the noise estimate, because later steps would
// then go undetected. So jumps are classified. A jump that persists is a step. A jump that is gone
// in the next interval is a spike, unless another jump follows immediately. Many jumps close
// together are noise.
func (m *Meter) follow(x interval) (jumped bool) {
	m.jumps <<= 1
	if m.justJumped {
		m.justJumped = false
		m.confirmJump(x)
		return true
	}
	before, age := m.est, m.age
	m.undoSpike(x)
	if !m.jump() {
		m.updateDispersion(x, before, noiseGain)
		m.smooth(x)
		return false
	}
	m.prior, m.priorAge = before, age
	m.jumps |= 1
	if bits.OnesCount16(m.jumps) >= noisyJumps {
		m.updateDispersion(x, before, noiseGain)
	}
	return true
}

// confirmJump uses the first complete interval after a jump to distinguish a step from a spike.
func (m *Meter) confirmJump(x interval) {
	rate := rateOf(x)
	if m.unlikely(x, m.prior) || abs(m.est-m.prior) < 4*abs(rate-m.prior) {
		m.restart(rate, x.ns, m.prior)
		m.filled = 1
		return
	}
	spike := m.ring[1] // demand is clearly back at the old level, so the previous interval was a spike
	m.dispBeforeSpike, m.spikeLeft = m.disp, spikeWait
	m.updateDispersion(spike, m.prior, spikeGain)
	m.est = m.prior
	m.age = m.priorAge
	m.filled = 2
	m.lead = 0
	m.smooth(spike)
	m.smooth(x)
}

// undoSpike reverts the increase of the noise estimate (dispersion) that a spike caused, if another
// unusually high interval follows soon after the spike.
func (m *Meter) undoSpike(x interval) {
	if m.spikeLeft == 0 {
		return
	}
	m.spikeLeft--
	widened := m.disp
	m.disp = m.dispBeforeSpike
	if rateOf(x) > m.est && m.unlikely(x, m.est) {
		m.spikeLeft = 0
		return
	}
	m.disp = widened
}

func (m *Meter) push(x interval) {
	copy(m.ring[1:], m.ring[:history-1])
	m.ring[0] = x
	m.filled = min(m.filled+1, history)
}

// jump looks for a statistically significant change over the last 1, 4 and 16 intervals, and
// restarts the estimate if it finds one.
func (m *Meter) jump() bool {
	var sum interval
	for i := range m.filled {
		sum.units = min(sum.units+m.ring[i].units, offeredMax)
		sum.ns += m.ring[i].ns
		n := i + 1
		isTestedLength := n == 1 || n == 4 || n == 16
		if !isTestedLength || !m.unlikely(sum, m.est) {
			continue
		}
		m.justJumped = n == 1
		m.filled = m.stepLength(n) // drop the intervals from before the step
		complete := sum
		if n > 1 {
			complete = m.sum(m.filled - 1) // the oldest interval may contain only part of the step
		}
		m.restart(rateOf(complete), complete.ns, m.est)
		return true
	}
	return false
}

// stepLength returns how many of the newest n intervals lie after a change of demand. It chooses
// the count for which the intervals' sum deviates most from the estimate. It returns at least
// stepMin if possible, since a single interval may deviate by chance.
func (m *Meter) stepLength(n int) (first int) {
	first = min(n, stepMin)
	var maximum uint64
	for i := first; i <= n; i++ {
		off, sigma := m.deviation(m.sum(i), m.est)
		hi, lo := bits.Mul64(uint64(off), 1<<20)
		score := uint64(math.MaxUint64)
		if hi < uint64(sigma) {
			score, _ = bits.Div64(hi, lo, uint64(sigma))
		}
		if score > maximum {
			first, maximum = i, score
		}
	}
	return first
}

// sum adds up the newest n intervals.
func (m *Meter) sum(n int) (sum interval) {
	for _, x := range m.ring[:n] {
		sum.units = min(sum.units+x.units, offeredMax)
		sum.ns += x.ns
	}
	return sum
}

// restart begins a new estimate at rate, measured over ns nanoseconds, after a jump. from is the
// rate before the jump.
func (m *Meter) restart(rate, ns, from int64) {
	m.est = rate
	m.age = ns
	m.lead = 0
	if rate > from {
		m.lead = m.disp
	}
}

// unlikely reports whether the count in x differs from the given rate by more than 4 sigma, and
// also by more than the fraction JumpPPM.
func (m *Meter) unlikely(x interval, rate int64) bool {
	want := countOf(rate, x.ns)
	if abs(x.units*ppm-want) <= mulPPM(want, m.cfg.JumpPPM) {
		return false // the cheaper of the two conditions
	}
	off, sigma := m.deviation(x, rate)
	return off > 4*sigma
}

// deviation returns how far the count in x is from the count expected at a rate, and the standard
// deviation sigma, both in micro-units. sigma^2 = dispersion x (mean + dispersion). Adding the
// dispersion, which is about the cost of one request, to the mean keeps a single request after a
// long idle period from counting as a jump.
func (m *Meter) deviation(x interval, rate int64) (off, sigma int64) {
	want := countOf(rate, x.ns)
	hi, lo := bits.Mul64(uint64(m.disp), uint64(want)+uint64(m.disp))
	return abs(x.units*ppm - want), int64(isqrt(hi, lo))
}

// updateDispersion updates the estimated ratio of variance to mean. The deviation of a single
// interval is capped at 4 sigma.
func (m *Meter) updateDispersion(x interval, before, gain int64) {
	want := countOf(before, x.ns)
	if x.units == 0 && want < 4*ppm {
		return // an empty interval gives no information about the size of requests
	}
	off := uint64(abs(x.units*ppm - want))
	mean := uint64(max(want, ppm))
	maximum := uint64(16 * m.disp)
	hi, lo := bits.Mul64(off, off)
	ratio := maximum
	if hi < mean {
		q, _ := bits.Div64(hi, lo, mean)
		ratio = min(q, maximum)
	}
	m.disp += (int64(ratio) - m.disp) / gain
	m.disp = min(max(m.disp, ppm), math.MaxInt64/64)
}

// smooth moves the estimate towards the rate of interval x. The interval's weight is its length
// divided by the duration that the estimate averages over.
func (m *Meter) smooth(x interval) {
	memory := int64(m.cfg.Tick) * m.cfg.SmoothTicks
	m.age = min(m.age+x.ns, max(memory, x.ns))
	diff := rateOf(x) - m.est
	hi, lo := bits.Mul64(uint64(abs(diff)), uint64(x.ns))
	step, _ := bits.Div64(hi, lo, uint64(m.age)) // x.ns <= age: fits
	if diff < 0 {
		m.est -= max(int64(step), 1) // at least 1, so that the estimate eventually reaches zero without traffic
	} else {
		m.est += int64(step)
	}
}

// publish updates the published demand if the estimate has left the tolerance band around the
// published value. For two ticks after a jump, the band is a quarter as wide, and an increase is
// overstated by one request. Overstating is the cheaper error: too little capacity costs another
// round trip to the peers, whereas a surplus is simply returned.
func (m *Meter) publish(jump bool) (allocator.Rate, bool) {
	band, est := m.cfg.BandPPM, m.est
	if m.age <= 2*int64(m.cfg.Tick) {
		band /= 4
		est = min(est+perSecond(m.lead, m.age), int64(bucket.MaxRate))
	} else if m.lead > 0 {
		band = 0
		m.lead = 0
	}
	off := abs(est - int64(m.published))
	if off == 0 || off <= mulPPM(int64(m.published), band) && est != 0 {
		return m.published, false
	}
	m.published = allocator.Rate(est)
	return m.published, jump
}

// rateOf returns an interval's rate in micro-units per second, at most MaxRate.
func rateOf(x interval) int64 { return perSecond(x.units*ppm, x.ns) }

// perSecond returns the rate of some micro-units in ns nanoseconds, at most MaxRate.
func perSecond(micro, ns int64) int64 {
	return wide.MulDiv(micro, int64(time.Second), ns, int64(bucket.MaxRate))
}

// countOf returns the micro-units that a rate produces in ns nanoseconds, at most offeredMax units.
func countOf(est, ns int64) int64 { return wide.MulDiv(est, ns, int64(time.Second), offeredMax*ppm) }

func mulPPM(v, part int64) int64 { return wide.MulDiv(v, part, ppm, math.MaxInt64) }

func abs(v int64) int64 {
	if v < 0 {
		return -v
	}
	return v
}

// isqrt returns the square root of a 128-bit number, rounded down, for roots
// below 2^63.
func isqrt(hi, lo uint64) uint64 {
	n := bits.Len64(lo)
	if hi > 0 {
		n = 64 + bits.Len64(hi)
	}
	var root uint64
	for b := (n + 1) / 2; b >= 0; b-- {
		try := root | 1<<b
		if h, l := bits.Mul64(try, try); h < hi || h == hi && l <= lo {
			root = try
		}
	}
	return root
}
