package clock

import (
	"math/bits"
	"time"
)

// BootError is the maximum difference between a time extrapolated from the CPU counter and the time
// that the OS clock would return. It covers the counter's rate error over one extrapolation period
// (anchorSpan), plus a preemption.
const BootError = 2 * time.Microsecond

const (
	// anchorSpan is how long readings are extrapolated from one OS clock reading, in nanoseconds.
	anchorSpan = int64(500 * time.Microsecond)

	// readMax is the longest that an OS clock reading may take, in nanoseconds, and still be used
	// to calibrate the CPU counter.
	readMax = int64(time.Microsecond)

	// The CPU counter's rate is first measured over calibrateMin nanoseconds, and then again every
	// calibrateEvery.
	calibrateMin   = int64(10 * time.Millisecond)
	calibrateEvery = int64(time.Second)

	// Two rate measurements agree if they differ by at most 1/2^agreeBits, which is about NTP's
	// maximum slew.
	agreeBits = 10

	// Extrapolation from the CPU counter deliberately runs slow by the fraction 1/2^slowBits, so
	// that it rarely gets ahead of the OS clock. If it does get ahead, it runs slow by the larger
	// fraction 1/2^slewBits until it is behind again.
	slowBits, slewBits = 13, 9

	// deviationMax is how far, in nanoseconds, the OS clock may differ from the time predicted by
	// the CPU counter, in addition to the rate tolerance (agreeBits). A larger difference triggers
	// recalibration.
	deviationMax = int64(10 * time.Microsecond)
)

// anchor pairs a full reading of the OS clock with a CPU counter value, from which later readings
// are extrapolated. It is immutable.
type anchor struct {
	ticks uint64 // the counter's value
	span  uint64 // number of counter ticks for which extrapolation is valid; 0 means always read the OS clock
	boot  int64  // the clock reading at ticks; later readings are never lower
	mult  uint64 // nanoseconds per tick for extrapolation, with 32 fraction bits

	counts   bool   // the CPU counter is reliable on this machine, and may be used once calibrated
	rate     uint64 // measured nanoseconds per tick, with 32 fraction bits; 0 if unmeasured
	from     uint64 // counter value at the start of the rate measurement
	fromBoot int64  // clock reading at the start of the rate measurement; 0 if not started
}

// at returns the extrapolated reading d ticks after the anchor.
func (a *anchor) at(d uint64) int64 {
	hi, lo := bits.Mul64(d, a.mult)
	return a.boot + int64(hi<<32|lo>>32)
}

// renew reads the OS clock, and makes that reading the new anchor from which later times are
// extrapolated with the CPU counter.
func (b *Boot) renew() int64 {
	for {
		old := b.anchor.Load()
		if !old.counts {
			return b.full()
		}
		before, t, after := b.bracketedRead(old.rate)
		n := old.follow(before, after, t)
		if b.anchor.CompareAndSwap(old, n) {
			// The first anchor after calibration is set slightly ahead of t. Return the later time,
			// so that readings never decrease.
			return max(n.boot, t)
		}
		if a := b.anchor.Load(); a.span > 0 {
			if d := b.ticksInOrder() - a.ticks; d < a.span {
				return a.at(d)
			}
		}
	}
}

// bracketedRead reads the OS clock between two reads of the CPU counter. It retries if the two
// counter values are so far apart that the goroutine was probably preempted.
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

// follow returns the next anchor (the base for extrapolating from the CPU counter), given an OS
// clock reading t that was taken between the counter values before and after. It returns the
// receiver itself if nothing changes.
//
// It pairs t with the later counter value, so that extrapolated times never run ahead of the OS
// clock. They lag by at most the time that reading the OS clock took.
func (a *anchor) follow(before, after uint64, t int64) *anchor {
	if a.span == 0 {
		return a.calibrate(before, after, t)
	}
	n := *a
	floor := a.at(a.span) // upper bound of all readings extrapolated from a
	passed, late := after-a.ticks, took(before, after, a.rate)
	off := t - a.at(passed)
	if most := deviationMax + (t-a.boot)>>agreeBits; passed > 1<<63 || off > most || -off > most+late {
		return &anchor{boot: floor, counts: true} // the counter jumped or changed its rate, so recalibrate
	}
	n.ticks = after
	n.boot = max(t, floor)
	n.mult = slower(a.rate, slowBits)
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

// calibrate measures the CPU counter's rate. Extrapolation starts only after two consecutive
// measurements agree.
func (a *anchor) calibrate(before, after uint64, t int64) *anchor {
	if a.fromBoot == 0 {
		return &anchor{boot: a.boot, counts: true, from: after, fromBoot: t, rate: a.rate}
	}
	if t-a.fromBoot < calibrateMin {
		return a
	}
	r, ok := rate(after-a.from, t-a.fromBoot)
	if ok && took(before, after, r) > readMax {
		return a // this reading was too slow, so wait for the next
	}
	n := &anchor{boot: a.boot, counts: true, from: after, fromBoot: t, rate: r}
	if !ok || !agree(r, a.rate) {
		return n
	}
	n.ticks, n.mult = after, slower(r, slowBits)
	n.span, _ = bits.Div64(uint64(anchorSpan)>>32, uint64(anchorSpan)<<32, r)
	// Start the extrapolation later than any OS clock reading that another goroutine may be taking
	// right now, so that readings never decrease.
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

// agree reports whether two rates are equal within the tolerance of agreeBits.
func agree(a, b uint64) bool {
	return a-b <= b>>agreeBits || b-a <= b>>agreeBits
}

func slower(rate uint64, bits int) uint64 { return rate - rate>>bits }

// took returns the nanoseconds from one value of the counter to another.
func took(before, after, rate uint64) int64 {
	hi, lo := bits.Mul64(after-before, rate)
	return int64(hi<<32 | lo>>32)
}

// counted returns its argument, a value of the CPU counter, unless a test has installed a fake
// counter. Callers read the CPU counter themselves, because a function that both read it and
// checked for the fake would be too large to inline.
func (b *Boot) counted(ticks uint64) uint64 {
	if b.count != nil {
		return b.count()
	}
	return ticks
}

// ticksInOrder reads the CPU counter after all earlier memory loads have completed.
func (b *Boot) ticksInOrder() uint64 { return b.counted(readTicksInOrder()) }
