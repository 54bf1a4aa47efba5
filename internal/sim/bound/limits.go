package bound

import (
	"fmt"
	"math/bits"

	"github.com/subak-io/subak/allocator"
)

// limits is the limit as a step function of time.
type limits struct {
	cfg  *Config
	full uint128 // the largest limit times (Burst + Spread + Grain): the size of the leaky bucket
	next int     // index of the first change that drain has not processed yet
}

func (c *Config) validateChanges() error {
	if len(c.Changes) > 0 && c.Grain > 0 {
		return fmt.Errorf("%w: changes of the limit are checked exactly, without a grain", ErrConfig)
	}
	for i, ch := range c.Changes {
		if ch.Limit < 0 {
			return fmt.Errorf("%w: negative limit at %d", ErrConfig, ch.At)
		}
		if i > 0 && ch.At < c.Changes[i-1].At {
			return fmt.Errorf("%w: the change at %d comes after that at %d", ErrConfig, ch.At, c.Changes[i-1].At)
		}
	}
	return nil
}

func newLimits(c *Config) limits {
	largest := c.Limit
	for _, ch := range c.Changes {
		largest = max(largest, ch.Limit)
	}
	slack := satAdd(int64(c.Burst), satAdd(int64(c.Spread), int64(c.Grain)))
	return limits{cfg: c, full: product(largest, slack)}
}

// limitAtStart returns the limit that determines the burst of a window starting at time t. If the
// limit changes exactly at t, that is the smaller of the two limits.
func (l *limits) limitAtStart(t int64) allocator.Rate {
	before, after := l.cfg.Limit, l.cfg.Limit
	for _, c := range l.cfg.Changes {
		if c.At < t {
			before = c.Limit
		}
		if c.At <= t {
			after = c.Limit
		}
	}
	return min(before, after)
}

// integral integrates the limit over [from, to].
func (l *limits) integral(from, to int64) uint128 {
	var sum uint128
	rate := l.cfg.Limit
	for _, c := range l.cfg.Changes {
		if c.At > from {
			sum = sum.plus(product(rate, min(c.At, to)-from))
			from = min(c.At, to)
		}
		rate = c.Limit
	}
	return sum.plus(product(rate, to-from))
}

// allowed returns the maximum cost that the window [from, to] may admit, excluding the extra
// allowance for Config.Slots.
func (l *limits) allowed(from, to int64) uint128 {
	from -= int64(l.cfg.Spread)
	return l.integral(from, to).plus(product(l.limitAtStart(from), int64(l.cfg.Burst)))
}

// maxUnits returns the bound for the window [from, to] in whole units, including the allowance for
// Config.Slots.
func (l *limits) maxUnits(from, to int64) int64 {
	return l.allowed(from, to).plus(l.cfg.slots()).floorUnits()
}

// minLevel returns the lowest possible leaky-bucket level at time t. The bucket is sized for the
// largest limit, so under a smaller limit the difference between the two burst allowances counts as
// already used.
func (l *limits) minLevel(t int64) uint128 {
	if len(l.cfg.Changes) == 0 {
		return uint128{}
	}
	return l.full.minus(l.allowed(t, t))
}

// skipTo marks the limit changes up to time t as processed.
func (l *limits) skipTo(t int64) {
	for l.next < len(l.cfg.Changes) && l.begins(l.next) <= t {
		l.next++
	}
}

// begins returns the time of limit change i plus Spread. Windows are extended backwards by Spread,
// so a window that starts at the returned time extends exactly to the change.
func (l *limits) begins(i int) int64 { return l.cfg.Changes[i].At + int64(l.cfg.Spread) }

// drain returns the leaky-bucket level at time now, given its level at time last. It applies
// minLevel only at now and at each limit change in between, because the window with the tightest
// bound starts at one of those times.
func (l *limits) drain(level uint128, last, now int64) uint128 {
	for ; l.next < len(l.cfg.Changes) && l.begins(l.next) <= now; l.next++ {
		at := l.begins(l.next)
		level = level.minus(l.integral(last, at)).atLeast(l.minLevel(at))
		last = at
	}
	return level.minus(l.integral(last, now)).atLeast(l.minLevel(now))
}

// product is rate times ns; 0 for a negative time.
func product(rate allocator.Rate, ns int64) uint128 {
	hi, lo := bits.Mul64(uint64(rate), uint64(max(ns, 0)))
	return uint128{hi, lo}
}
