package bound

import (
	"fmt"
	"math/bits"

	"github.com/subak-io/subak/allocator"
)

// limits is the limit as a step function of time.
type limits struct {
	cfg  *Config
	full uint128 // the largest limit's allowance for burst and spread; the level is compared with it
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

// allowed returns the bound on arrivals in the window [from, to], without the slots.
func (l *limits) allowed(from, to int64) uint128 {
	from -= int64(l.cfg.Spread)
	return l.integral(from, to).plus(product(l.limitAtStart(from), int64(l.cfg.Burst)))
}

// maxUnits returns the bound for the window [from, to] in whole units, including the allowance for
// Config.Slots.
func (l *limits) maxUnits(from, to int64) int64 {
	return l.allowed(from, to).plus(l.cfg.slots()).floorUnits()
}

// minLevel returns the lowest possible leaky-bucket level at time t, which is the level of a window
// that starts at t.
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

// begins returns the time of change i plus Spread. A window that starts then reaches back
// exactly to the change.
func (l *limits) begins(i int) int64 { return l.cfg.Changes[i].At + int64(l.cfg.Spread) }

// drain advances level from the time last to now. Of the windows that begin in between, the
// worst begins at now or at a change of the limit.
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
