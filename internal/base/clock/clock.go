// Package clock provides the monotonic clock that times capacity leases. Unlike Go's monotonic
// clock, it keeps running while the machine is suspended (rule "suspend-clock"). clock.go has full
// readings, and anchor.go has the fast path.
//
// # Full readings
//
// On Linux, Go's monotonic clock stops during suspend, so [Boot] adds the offset between that clock
// and CLOCK_BOOTTIME. Measuring the offset takes a system call of about 300 ns. It is measured
// every refreshEvery, and immediately when the wall clock has moved relative to the monotonic
// clock, as it does during a suspend. (One time.Now call of about 50 ns reads both.) The first
// reading after a suspend longer than stepMin therefore includes the entire suspend. The wall clock
// is only a trigger: setting it changes no reading.
//
// # Fast readings
//
// If the kernel's clock source is the CPU counter (TSC on amd64, CNTVCT on arm64), Boot takes a
// full reading every anchorSpan, and extrapolates from the counter in between, in about 20 ns.
// During a suspend the counter either keeps running (arm64 requires that) or resets (on amd64, when
// the core loses power). Either way it leaves anchorSpan, so the next reading is a full one. A
// counter that merely paused would be detected anchorSpan later.
//
// Every full reading checks the counter. If the counter deviates more than its rate tolerance
// allows, as after a migration to other hardware, only full readings are used until it is
// recalibrated.
//
// # Guarantees
//
// Readings of Now never decrease, even across goroutines, and are within BootError of a full
// reading. They are not comparable across machines or reboots. On systems other than Linux they
// come from Go's monotonic clock alone.
package clock

import (
	"sync/atomic"
	"time"
)

// refreshEvery is the interval between measurements of the CLOCK_BOOTTIME offset, in nanoseconds.
const refreshEvery = int64(10 * time.Millisecond)

// stepMin is the smallest wall clock step, in nanoseconds, that triggers an offset measurement. The
// lease safety margin (protocol.guard) covers smaller steps.
const stepMin = int64(time.Millisecond)

// A measurement of the CLOCK_BOOTTIME offset that takes longer than the constant preempted is
// assumed to have been interrupted, and is repeated, up to measureTries attempts. The system call
// normally takes under a microsecond.
const (
	preempted    = 100 * time.Microsecond
	measureTries = 5
)

// jumpMin is the smallest increase, in nanoseconds, of the offset between CLOCK_BOOTTIME and Go's
// monotonic clock that counts as a machine suspend. A smaller increase is taken to be a more
// precise measurement.
const jumpMin = int64(time.Millisecond)

// Boot is a monotonic clock that includes time spent suspended. It is safe for concurrent use.
type Boot struct {
	anchor atomic.Pointer[anchor] // never nil
	count  func() uint64          // replaces the CPU counter in tests

	base   time.Time
	offset atomic.Int64 // CLOCK_BOOTTIME minus time since base
	next   atomic.Int64 // time since base of the next measurement
	jumps  atomic.Uint64
	jumped atomic.Int64
	// lead is the difference between the wall clock and Go's monotonic clock when it was last
	// recorded. A change in that difference suggests that the machine was suspended.
	lead atomic.Int64
	read func() (int64, bool)
	wall func(time.Time) int64
}

// NewBoot returns a clock that follows CLOCK_BOOTTIME on systems that have it.
func NewBoot() *Boot {
	b := newBoot(readBoot, time.Time.UnixNano)
	if haveTicks && kernelCounts() {
		b.anchor.Store(&anchor{counts: true})
	}
	return b
}

// NewVirtual returns a clock that uses only package time, so it follows the virtual time of
// testing/synctest. Its first reading is uptime.
func NewVirtual(uptime time.Duration) *Boot {
	b := newBoot(func() (int64, bool) { return 0, false }, time.Time.UnixNano)
	b.offset.Store(int64(uptime))
	return b
}

func newBoot(read func() (int64, bool), wall func(time.Time) int64) *Boot {
	b := &Boot{base: time.Now(), read: read, wall: wall}
	b.anchor.Store(&anchor{})
	b.lead.Store(wall(b.base))
	if boot, ok := read(); ok {
		b.offset.Store(boot - int64(time.Since(b.base)))
		b.measure() // refine the first offset, without counting that as a suspend
		b.jumps.Store(0)
		b.jumped.Store(0)
	}
	b.next.Store(int64(time.Since(b.base)) + refreshEvery)
	return b
}

// Now returns the lease clock's reading in nanoseconds.
func (b *Boot) Now() int64 {
	a := b.anchor.Load()
	if d := b.counted(readTicksInOrder()) - a.ticks; d < a.span {
		return a.at(d)
	}
	return b.renew()
}

// Relaxed is like Now, but twice as fast because it does not wait for earlier loads. The CPU may
// read the counter up to a microsecond early, so readings on different cores can be out of order by
// that much. Limiters tolerate stale readings, and the safety margin of rule "drift-margin" covers
// the error.
func (b *Boot) Relaxed() int64 {
	a := b.anchor.Load()
	if d := b.counted(readTicks()) - a.ticks; d < a.span {
		return a.at(d)
	}
	return b.renew()
}

// full reads the OS clock, without using the CPU counter.
func (b *Boot) full() int64 {
	t := time.Now()
	m := int64(t.Sub(b.base))
	lead := b.wall(t) - m
	if step := lead - b.lead.Load(); step >= stepMin || step <= -stepMin {
		b.measure()
		// Store the new wall clock difference only after measuring the offset, so that concurrent
		// callers also see the step and measure. If a slow caller stores an outdated value, the
		// next caller just measures again.
		b.lead.Store(lead)
	} else if due := b.next.Load(); m >= due && b.next.CompareAndSwap(due, m+refreshEvery) {
		b.measure() // only one caller per interval wins the swap
	}
	return m + b.offset.Load()
}

// measure updates b.offset, the difference between CLOCK_BOOTTIME and Go's monotonic clock, but
// never lowers it. It reads the monotonic clock second, so the result never exceeds the true
// offset. A preemption between the two reads makes the result too low, so measure then retries.
func (b *Boot) measure() {
	for range measureTries {
		before := time.Since(b.base)
		boot, ok := b.read()
		if !ok {
			return
		}
		after := time.Since(b.base)
		b.raise(boot - int64(after))
		if after-before < preempted {
			return
		}
	}
}

func (b *Boot) raise(to int64) {
	for {
		old := b.offset.Load()
		if to <= old {
			return
		}
		if b.offset.CompareAndSwap(old, to) {
			if to-old >= jumpMin {
				b.jumped.Add(to - old)
				b.jumps.Add(1)
			}
			return
		}
	}
}

// Jumps returns the number of suspends detected, and their total duration.
func (b *Boot) Jumps() (n uint64, total time.Duration) {
	return b.jumps.Load(), time.Duration(b.jumped.Load())
}
