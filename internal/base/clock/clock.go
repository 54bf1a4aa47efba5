// Package clock reads the lease clock: nanoseconds that run on while the process
// is paused and while the machine is suspended (rule "suspend-clock").
//
// # Reading it in full
//
// On Linux, Go's monotonic clock stops during suspend, so Boot adds its offset to
// CLOCK_BOOTTIME. That system call takes about 300 ns. It is made every refreshEvery, and
// at once when the wall clock has moved against the monotonic one, as it does in a
// suspend. (One reading of about 50 ns gives both.) So the first reading after a suspend
// longer than stepMin includes all of it. The wall clock is only the trigger: setting it
// by hand changes no reading.
//
// # Reading it fast
//
// If the kernel keeps time by the CPU's counter (TSC on amd64, CNTVCT on arm64), Boot
// makes a full reading every anchorSpan and extrapolates by the counter in between, in
// about 20 ns. During a suspend the counter either runs on (arm64 requires that) or resets
// (amd64 loses it with the core's power). Both put it outside anchorSpan, so the next
// reading is a full one. A counter that merely paused would be noticed anchorSpan later.
//
// Every full reading checks the counter. If it is off by more than its rate explains, as
// after a migration to other hardware, all readings are full until it is calibrated again.
//
// # What readings promise
//
// Readings of Now never go backwards, even across goroutines, and are within BootError of
// a full reading. They mean nothing on another machine or after a reboot. On systems other
// than Linux they come from Go's monotonic clock alone.
package clock

import (
	"sync/atomic"
	"time"
)

// refreshEvery is how old the measured offset may be, in nanoseconds.
const refreshEvery = int64(10 * time.Millisecond)

// stepMin is the smallest step of the wall clock, in nanoseconds, that triggers a
// measurement. A loan's guard covers smaller ones.
const stepMin = int64(time.Millisecond)

// A measurement that took as long as preempted is made again, measureTries times
// at most. The system call takes under a microsecond.
const (
	preempted    = 100 * time.Microsecond
	measureTries = 5
)

// jumpMin is the least growth of the offset that counts as a jump rather than
// as a better measurement, in nanoseconds.
const jumpMin = int64(time.Millisecond)

// Boot is a lease clock. Safe for concurrent use.
type Boot struct {
	anchor atomic.Pointer[anchor] // never nil
	count  func() uint64          // a counter to use instead of the CPU's own

	base   time.Time
	offset atomic.Int64 // CLOCK_BOOTTIME minus time since base
	next   atomic.Int64 // time since base of the next measurement
	jumps  atomic.Uint64
	jumped atomic.Int64
	lead   atomic.Int64 // wall clock minus time since base, not newer than offset
	read   func() (int64, bool)
	wall   func(time.Time) int64
}

// NewBoot returns a clock that reads as CLOCK_BOOTTIME does, where there is one.
func NewBoot() *Boot {
	b := newBoot(readBoot, time.Time.UnixNano)
	if haveTicks && kernelCounts() {
		b.anchor.Store(&anchor{counts: true})
	}
	return b
}

// NewVirtual returns a clock that follows package time alone, and so the virtual time of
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
		b.measure() // what is found better now is no time that passed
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

// Relaxed takes half the time of Now because it does not wait for earlier loads. The CPU
// may read the counter up to a microsecond early, so readings on different cores can be
// out of order by that much. Limiters accept old readings, and the guard of
// rule "drift-margin" covers the error.
func (b *Boot) Relaxed() int64 {
	a := b.anchor.Load()
	if d := b.counted(readTicks()) - a.ticks; d < a.span {
		return a.at(d)
	}
	return b.renew()
}

// full reads the clock without the counter.
func (b *Boot) full() int64 {
	t := time.Now()
	m := int64(t.Sub(b.base))
	lead := b.wall(t) - m
	if step := lead - b.lead.Load(); step >= stepMin || step <= -stepMin {
		b.measure()
		// Store after measuring, so that concurrent readers measure too. If a slow caller stores
		// an old lead, the next one measures again.
		b.lead.Store(lead)
	} else if due := b.next.Load(); m >= due && b.next.CompareAndSwap(due, m+refreshEvery) {
		b.measure() // once per interval, however many callers are due
	}
	return m + b.offset.Load()
}

// measure raises the offset to what it is now. The monotonic reading is taken
// after the other, so the difference is never above the true offset and raising
// to it never overshoots. A caller that is preempted in between measures too
// little, and measures again.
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

// Jumps returns how many times suspended time was found, and how much in all.
func (b *Boot) Jumps() (n uint64, total time.Duration) {
	return b.jumps.Load(), time.Duration(b.jumped.Load())
}
