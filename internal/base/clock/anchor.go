package clock

import (
	"math/bits"
	"time"
)

// BootError is the largest difference between a counted reading and a full one: the rate's
// error over anchorSpan, plus a preemption.
const BootError = 2 * time.Microsecond

const (
	// anchorSpan is how long readings are extrapolated from a full one, in nanoseconds.
	anchorSpan = int64(500 * time.Microsecond)

	// readMax is the longest that a full reading may take, in nanoseconds, if it is to be
	// paired with the counter.
	readMax = int64(time.Microsecond)

	// A rate is measured over calibrateMin nanoseconds at first, and again every
	// calibrateEvery.
	calibrateMin   = int64(10 * time.Millisecond)
	calibrateEvery = int64(time.Second)

	// Two measurements of the rate agree within 1/2^agreeBits. That is about what
	// NTP may slew.
	agreeBits = 10

	// Counting runs slow by 1/2^slowBits, so that it rarely overtakes the next full reading.
	// If it does, it runs slow by 1/2^slewBits until it is behind again.
	slowBits, slewBits = 13, 9

	// deviationMax is how far a full reading may be from the counter's prediction, in
	// nanoseconds, beyond the tolerance of the rate.
	deviationMax = int64(10 * time.Microsecond)
)

// anchor pairs a full reading with a counter value, for extrapolation. It is immutable.
type anchor struct {
	ticks uint64 // the counter's value
	span  uint64 // for how many ticks readings go on; 0 = full readings only
	boot  int64  // the reading; no later one is below
	mult  uint64 // nanoseconds per tick while they do, 32 fraction bits

	counts   bool   // the counter may be used
	rate     uint64 // nanoseconds per tick as measured, 32 fraction bits; 0 = not yet
	from     uint64 // the counter's value where the measurement began
	fromBoot int64  // the reading; 0 = not begun
}

// at is the reading d ticks later.
func (a *anchor) at(d uint64) int64 {
	hi, lo := bits.Mul64(d, a.mult)
	return a.boot + int64(hi<<32|lo>>32)
}

// renew makes a full reading and anchors on it.
func (b *Boot) renew() int64 {
	for {
		old := b.anchor.Load()
		if !old.counts {
			return b.full()
		}
		before, t, after := b.bracketedRead(old.rate)
		n := old.follow(before, after, t)
		if b.anchor.CompareAndSwap(old, n) {
			// If counting starts now, it starts above t.
			return max(n.boot, t)
		}
		if a := b.anchor.Load(); a.span > 0 {
			if d := b.ticksInOrder() - a.ticks; d < a.span {
				return a.at(d)
			}
		}
	}
}

// bracketedRead makes a full reading between two values of the counter, and again where
// it was preempted in between.
func (b *Boot) bracketedRead(rate uint64) (before uint64, t int64, after uint64) {
	for range measureTries {
		before = b.ticksInOrder()
		t = b.full()
		after = b.ticksInOrder()
		if took(before, after, rate) <= readMax {
			break
		}
	}
	return before, t, after
}

// follow returns the anchor after a, given a full reading t that was made between
// two values of the counter; a itself where nothing is to be changed.
//
// It pairs t with the later value, so that no reading runs ahead. Readings then lag by the
// time that t took.
func (a *anchor) follow(before, after uint64, t int64) *anchor {
	if a.span == 0 {
		return a.calibrate(before, after, t)
	}
	n := *a
	floor := a.at(a.span) // no reading was above
	passed, late := after-a.ticks, took(before, after, a.rate)
	off := t - a.at(passed)
	if most := deviationMax + (t-a.boot)>>agreeBits; passed > 1<<63 || off > most || -off > most+late {
		return &anchor{boot: floor, counts: true} // not the counter that was measured
	}
	n.ticks, n.boot, n.mult = after, max(t, floor), slower(a.rate, slowBits)
	if floor-t > late {
		n.mult = slower(a.rate, slewBits)
	}
	if late <= readMax && t-a.fromBoot >= calibrateEvery {
		if r, ok := rate(after-a.from, t-a.fromBoot); ok && agree(r, a.rate) {
			n.rate = r
		}
		n.from, n.fromBoot = after, t
	}
	return &n
}

// calibrate measures the rate twice before anybody counts.
func (a *anchor) calibrate(before, after uint64, t int64) *anchor {
	if a.fromBoot != 0 && t-a.fromBoot < calibrateMin {
		return a
	}
	n := &anchor{boot: a.boot, counts: true, from: after, fromBoot: t, rate: a.rate}
	if a.fromBoot == 0 {
		return n
	}
	r, ok := rate(after-a.from, t-a.fromBoot)
	n.rate = r
	if ok && took(before, after, r) > readMax {
		return a // the next one will do
	}
	if !ok || !agree(r, a.rate) {
		return n
	}
	n.ticks, n.mult = after, slower(r, slowBits)
	n.span, _ = bits.Div64(uint64(anchorSpan)>>32, uint64(anchorSpan)<<32, r)
	// Above whatever full readings others are making now.
	n.boot = max(a.boot, t+readMax+readMax/2)
	return n
}

// rate returns nanoseconds per tick with 32 fraction bits, and whether that is plausible.
func rate(ticks uint64, ns int64) (uint64, bool) {
	if ticks == 0 || uint64(ns)>>32 >= ticks {
		return 0, false
	}
	r, _ := bits.Div64(uint64(ns)>>32, uint64(ns)<<32, ticks)
	return r, r > 1<<26 && r < 1<<42 // 1 MHz to 64 GHz
}

// agree reports whether two rates differ by no more than they may.
func agree(a, b uint64) bool {
	return a-b <= b>>agreeBits || b-a <= b>>agreeBits
}

func slower(rate uint64, bits int) uint64 { return rate - rate>>bits }

// took returns the nanoseconds from one value of the counter to another.
func took(before, after, rate uint64) int64 {
	hi, lo := bits.Mul64(after-before, rate)
	return int64(hi<<32 | lo>>32)
}

// counted returns ticks, unless a test has replaced the counter. Callers read the CPU's
// counter themselves, because a function that did both would not be inlined.
func (b *Boot) counted(ticks uint64) uint64 {
	if b.count != nil {
		return b.count()
	}
	return ticks
}

// ticksInOrder reads the counter once all earlier loads are done.
func (b *Boot) ticksInOrder() uint64 { return b.counted(readTicksInOrder()) }
