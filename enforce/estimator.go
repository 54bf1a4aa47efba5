package enforce

import (
	"math"
	"math/bits"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/wide"
)

// EstimatorConfig tunes a demand estimate. The zero value means the defaults.
type EstimatorConfig struct {
	// Tick is the allocation cycle; 0 means 200 ms. Updates normally come
	// several times a tick. Everything below scales with it.
	Tick time.Duration
	// SmoothTicks is the memory of the moving average: a gain of 1/SmoothTicks per tick. 0
	// means 10. Raising it steadies the estimate, which then follows small changes more
	// slowly.
	SmoothTicks int64
	// JumpPPM is the least relative change that is followed at once rather
	// than smoothed, if it is also beyond 4 sigma of the noise. 0 means 50,000.
	JumpPPM int64
	// BandPPM is how far the estimate must leave the published value to
	// change it. 0 means 20,000. Raising it saves messages and costs accuracy.
	BandPPM int64
	// StaleTicks is how long the published value lasts without a report; it then halves
	// every HalfTicks. 0 means 5 and 10. Lowering them cuts a silent source's share sooner.
	StaleTicks, HalfTicks int64
}

func (c EstimatorConfig) withDefaults() EstimatorConfig {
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
	set(&c.StaleTicks, 5)
	set(&c.HalfTicks, 10)
	return c
}

// Report says how current a demand figure is. A missing report does not mean zero demand.
type Report uint8

// The kinds of report.
const (
	NoReport     Report = iota // nothing was ever reported
	Fresh                      // a report came lately
	ReportedZero               // a report came lately and said: no demand
	Stale                      // reports stopped; the value decays by halves
)

// String returns the report's name.
func (r Report) String() string {
	return [...]string{"none", "fresh", "zero", "stale"}[r&3]
}

const (
	ppm = 1_000_000
	// Intervals shorter than intervalMin are added up, because their rates would be noise.
	intervalMin = int64(5 * time.Millisecond)
	// offeredMax bounds one interval's count, so that the squares fit.
	offeredMax = int64(1) << 40
	history    = 16
	stepMin    = 2
	// noisyJumps is the number of jumps in the history that indicates noise. A pulse makes
	// two.
	noisyJumps = 4
	// An interval has the weight 1/gain in the dispersion. A spike (a jump that lasts one
	// interval) is rare and certain to be noise, so it weighs more.
	noiseGain, spikeGain = 32, 4
	// spikeWait is the number of intervals in which a spike may still prove to be the start
	// of a step, interrupted by a stall of the sender.
	spikeWait = 3
)

// Estimator turns counts of offered work into a demand that is worth
// publishing: a moving average that follows a jump at once and is quiet
// otherwise. Integers only, so that a replay gives the same bits.
//
// A jump is a change beyond both 4 sigma and JumpPPM, looked for over the last
// 1, 4 and 16 intervals: big steps show in one, small ones need more counts
// to stand out from chance. Sigma is that of a Poisson process, widened by the
// dispersion measured (requests of unequal cost, bursts). After a jump the
// estimate is the plain mean of what came since, until that is as long as the
// moving average's memory.
//
// Not safe for concurrent use.
type Estimator struct {
	cfg     EstimatorConfig
	started bool
	last    int64 // reading of the last update; lease clock
	carry   int64 // units counted in intervals still too short

	est   int64  // micro-units per second
	age   int64  // ns that the estimate averages over, at most the memory
	lead  int64  // micro-units that are published on top of those seen since a step up
	fresh bool   // the newest interval jumped: it may hold only part of the step
	jumps uint16 // which of the last intervals jumped, the newest in bit 0

	prior, priorAge int64 // est and age before the newest jump
	disp            int64 // variance per mean, in micro-units; at least one unit

	calm      int64 // disp before the newest spike
	spikeLeft int   // intervals in which calm may still be restored

	ring      [history]interval // [0] is the newest
	filled    int
	published allocator.Rate
}

type interval struct{ units, ns int64 }

// NewEstimator returns an estimate without a report.
func NewEstimator(cfg EstimatorConfig) *Estimator {
	return &Estimator{cfg: cfg.withDefaults(), disp: ppm}
}

// Update takes the units offered since the last call. It returns the demand to publish, and
// whether that jumped and should be sent at once. A jump is published one interval after it
// appears, when its full size is known, so a spike is never published. The first call only
// starts the clock. Negative counts are treated as 0.
func (e *Estimator) Update(now, offered int64) (demand allocator.Rate, jumped bool) {
	offered = min(max(offered, 0), offeredMax)
	if !e.started {
		e.started, e.last = true, now
		return e.published, false
	}
	e.carry = min(e.carry+offered, offeredMax)
	dt := now - e.last
	if dt < intervalMin {
		return e.published, false
	}
	x := interval{e.carry, dt}
	e.last, e.carry = now, 0
	e.push(x)
	jumped = e.follow(x)
	if e.fresh {
		return e.published, false // the next interval shows the size of the jump
	}
	return e.publish(jumped)
}

// follow updates the estimate and reports whether it jumped.
//
// Noise is never learned from real steps of demand, or later steps would not stand out. A
// jump that lasts is a step. A jump that is gone in the next interval is a spike, unless
// another follows at once. Many jumps close together are noise.
func (e *Estimator) follow(x interval) (jumped bool) {
	e.jumps <<= 1
	if e.fresh {
		e.fresh = false
		e.confirmJump(x)
		return true
	}
	before, age := e.est, e.age
	e.reconsider(x)
	if !e.jump() {
		e.disperse(x, before, noiseGain)
		e.smooth(x)
		return false
	}
	e.prior, e.priorAge = before, age
	e.jumps |= 1
	if bits.OnesCount16(e.jumps) >= noisyJumps {
		e.disperse(x, before, noiseGain)
	}
	return true
}

// confirmJump uses the first whole interval after a jump to tell a step from a spike.
func (e *Estimator) confirmJump(x interval) {
	rate := rateOf(x)
	if e.unlikely(x, e.prior) || abs(e.est-e.prior) < 4*abs(rate-e.prior) {
		e.restart(rate, x.ns, e.prior)
		e.filled = 1
		return
	}
	spike := e.ring[1] // clearly back at the old level
	e.calm, e.spikeLeft = e.disp, spikeWait
	e.disperse(spike, e.prior, spikeGain)
	e.est, e.age, e.filled, e.lead = e.prior, e.priorAge, 2, 0
	e.smooth(spike)
	e.smooth(x)
}

// reconsider unlearns a spike if another interval stands out soon after it.
func (e *Estimator) reconsider(x interval) {
	if e.spikeLeft == 0 {
		return
	}
	e.spikeLeft--
	learned := e.disp
	e.disp = e.calm
	if rateOf(x) > e.est && e.unlikely(x, e.est) {
		e.spikeLeft = 0
		return
	}
	e.disp = learned
}

func (e *Estimator) push(x interval) {
	copy(e.ring[1:], e.ring[:history-1])
	e.ring[0] = x
	e.filled = min(e.filled+1, history)
}

// jump looks for a change that chance does not explain, over growing windows,
// and follows it.
func (e *Estimator) jump() bool {
	var sum interval
	for i := range e.filled {
		sum.units = min(sum.units+e.ring[i].units, offeredMax)
		sum.ns += e.ring[i].ns
		n := i + 1
		if n != 1 && n != 4 && n != 16 || !e.unlikely(sum, e.est) {
			continue
		}
		e.fresh = n == 1
		e.filled = e.stepLength(n) // what came before belongs to the old level
		whole := sum
		if n > 1 {
			whole = e.sum(e.filled - 1) // the first may hold only part of the step
		}
		e.restart(rateOf(whole), whole.ns, e.est)
		return true
	}
	return false
}

// stepLength returns how many of the newest n intervals belong to the step: the number that
// deviates most. It takes at least stepMin if it can, since one may deviate by chance.
func (e *Estimator) stepLength(n int) (first int) {
	first = min(n, stepMin)
	var most uint64
	for m := first; m <= n; m++ {
		off, sigma := e.deviation(e.sum(m), e.est)
		hi, lo := bits.Mul64(uint64(off), 1<<20)
		score := uint64(math.MaxUint64)
		if hi < uint64(sigma) {
			score, _ = bits.Div64(hi, lo, uint64(sigma))
		}
		if score > most {
			first, most = m, score
		}
	}
	return first
}

// sum adds up the newest n intervals.
func (e *Estimator) sum(n int) (sum interval) {
	for _, x := range e.ring[:n] {
		sum.units = min(sum.units+x.units, offeredMax)
		sum.ns += x.ns
	}
	return sum
}

// restart begins a new estimate after a jump from another rate.
func (e *Estimator) restart(rate, ns, from int64) {
	e.est, e.age, e.lead = rate, ns, 0
	if rate > from {
		e.lead = e.disp
	}
}

// unlikely reports whether x is beyond 4 sigma and JumpPPM of a rate.
func (e *Estimator) unlikely(x interval, rate int64) bool {
	want := countOf(rate, x.ns)
	if abs(x.units*ppm-want) <= mulPPM(want, e.cfg.JumpPPM) {
		return false // the cheaper of the two conditions
	}
	off, sigma := e.deviation(x, rate)
	return off > 4*sigma
}

// deviation returns how far x is from a rate, and sigma, in micro-units. sigma^2 =
// dispersion x (mean + dispersion): the latter is about one request and keeps a single one
// after a long silence from counting as a jump.
func (e *Estimator) deviation(x interval, rate int64) (off, sigma int64) {
	want := countOf(rate, x.ns)
	hi, lo := bits.Mul64(uint64(e.disp), uint64(want)+uint64(e.disp))
	return abs(x.units*ppm - want), int64(isqrt(hi, lo))
}

// disperse updates the variance per mean. One deviation counts as at most 4 sigma.
func (e *Estimator) disperse(x interval, before, gain int64) {
	want := countOf(before, x.ns)
	if x.units == 0 && want < 4*ppm {
		return // silence says nothing about the size of what is missing
	}
	off := uint64(abs(x.units*ppm - want))
	mean := uint64(max(want, ppm))
	most := uint64(16 * e.disp)
	hi, lo := bits.Mul64(off, off)
	ratio := most
	if hi < mean {
		q, _ := bits.Div64(hi, lo, mean)
		ratio = min(q, most)
	}
	e.disp += (int64(ratio) - e.disp) / gain
	e.disp = min(max(e.disp, ppm), math.MaxInt64/64)
}

// smooth moves the estimate towards x by the interval's part of its memory.
func (e *Estimator) smooth(x interval) {
	memory := int64(e.cfg.Tick) * e.cfg.SmoothTicks
	e.age = min(e.age+x.ns, max(memory, x.ns))
	diff := rateOf(x) - e.est
	hi, lo := bits.Mul64(uint64(abs(diff)), uint64(x.ns))
	step, _ := bits.Div64(hi, lo, uint64(e.age)) // x.ns <= age: fits
	if diff < 0 {
		e.est -= max(int64(step), 1) // silence reaches zero in the end
	} else {
		e.est += int64(step)
	}
}

// publish updates the published value if the estimate has left its band. For two ticks
// after a jump the band is a quarter as wide, and a step up is overstated by one request:
// asking for too little costs another round trip, while a surplus is just given back.
func (e *Estimator) publish(jump bool) (allocator.Rate, bool) {
	band, est := e.cfg.BandPPM, e.est
	if e.age <= 2*int64(e.cfg.Tick) {
		band /= 4
		est = min(est+perSecond(e.lead, e.age), int64(MaxRate))
	} else if e.lead > 0 {
		band, e.lead = 0, 0
	}
	off := abs(est - int64(e.published))
	if off == 0 || off <= mulPPM(int64(e.published), band) && est != 0 {
		return e.published, false
	}
	e.published = allocator.Rate(est)
	return e.published, jump
}

// Demand returns the demand to act on at now, and what it rests on. Reports
// that stop do not mean that demand did: the last value stands for StaleTicks
// and then halves every HalfTicks.
func (e *Estimator) Demand(now int64) (allocator.Rate, Report) {
	if !e.started {
		return 0, NoReport
	}
	tick := int64(e.cfg.Tick)
	silent := now - e.last - tick*e.cfg.StaleTicks
	switch {
	case silent > 0:
		return e.published >> min(silent/(tick*e.cfg.HalfTicks), 63), Stale
	case e.published == 0:
		return 0, ReportedZero
	}
	return e.published, Fresh
}

// rateOf returns an interval's rate in micro-units per second, at most MaxRate.
func rateOf(x interval) int64 { return perSecond(x.units*ppm, x.ns) }

// perSecond returns the rate of some micro-units in ns nanoseconds, at most MaxRate.
func perSecond(micro, ns int64) int64 {
	return wide.MulDiv(micro, int64(time.Second), ns, int64(MaxRate))
}

// countOf returns what a rate makes in ns nanoseconds, in micro-units, at most
// offeredMax units.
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
