// Package adapt finds the rate that an origin takes now, below a written limit.
//
//	door -> Observer -> Report in the node's row -> every node's Follower -> Estimator -> factor
//
// An [Estimator] judges the [Sums] of one step and names a rate. Its whole memory travels in each
// [Report], so any node can take the next step, and all adopt the newest: fifty nodes act as one.
// An [Observer] leaves out what is about one caller, model or route: see [Refusals] and coverage.go.
// The result only ever lowers a limit, so no bound depends on this package.
//
// Rates are millionths of a unit per second, fractions are millionths, and instants are
// nanoseconds of the caller's clock. Only [Observer] and [throttleWatch] are safe for concurrent use.
package adapt

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
)

const (
	// One is the factor that leaves a limit as it is written.
	One = 1_000_000
	// DefaultMin is the lowest factor unless [Settings] name another.
	DefaultMin = 5 * percent
	// MaxPause is the longest that a Retry-After is obeyed. No other is for as long again.
	MaxPause = time.Minute

	percent = One / 100
	// maxValue bounds every figure, so that sums of a few cannot overflow.
	maxValue = 1 << 58
)

// Settings say what is adapted. They may change from one call to the next.
type Settings struct {
	// Limit is the rate at factor One. In a partition it is the part that this side holds.
	Limit int64
	// Written is the whole limit. When it changes, or differs between nodes, a lowered rate is
	// kept and not its factor. It may be left 0.
	Written int64
	// Min is the lowest factor. 0 means DefaultMin.
	Min int64
	// Latency is the typical latency from which the origin counts as queueing. With 0 it is
	// found from the latency without load.
	Latency time.Duration

	// A Tracker sets the rest: the least delay that is a queue, the least time before a high
	// latency is tried, how many requests each one in the sums stands for, and whether a queue
	// seems to begin.
	slack, trialDelay time.Duration
	weight            int64
	hurry             bool
}

func (s Settings) minFactor() int64 {
	if s.Min <= 0 {
		return DefaultMin
	}
	return min(s.Min, One)
}

// Reason is the reason for a factor below One.
type Reason uint8

// The reasons.
const (
	Unlimited  Reason = iota // the factor is One
	Throttling               // the origin refuses requests
	Queueing                 // its answers wait in a queue
	Stated                   // its headers say that little is left
	Loaded                   // its load reports say that it is full
	Paused                   // it refuses everything, with a Retry-After
	Recovering               // it takes what it gets, and the factor rises
	numReasons
)

// String returns one word, for metrics and JSON.
func (w Reason) String() string {
	return [numReasons]string{"unlimited", "throttling", "queueing", "stated", "loaded", "paused", "recovering"}[w]
}

// Words completes "the limit is lowered because ...".
func (w Reason) Words() string {
	return [numReasons]string{
		"", "the origin throttles requests", "requests queue up at the origin",
		"the origin's rate limit headers say that it takes no more", "the origin reports full load",
		"the origin asks for a pause with Retry-After", "the origin was overloaded, and the rate is rising again",
	}[w]
}

// State is what a node enforces, and why.
type State struct {
	// Factor is from Settings.Min to One, or 0 while Why is Paused.
	Factor int64
	Reason Reason
	// Since is when the factor fell below One, if it is.
	Since int64
	// Until is when the pause ends while Why is Paused, and else 0.
	Until int64
	// Throttled is the fraction of requests that the origin refused in the last step.
	Throttled int64
	// Latency is the typical latency of the last step, and Baseline that without a queue.
	// They are 0 until there are answers, and Latency also after a step without any.
	Latency, Baseline time.Duration
}

// Scale returns x times a fraction. Neither may be negative.
func Scale(x, fraction int64) int64 { return mulDiv(x, fraction, One) }

// mulDiv returns a*b/c, or most if c is 0. Negative arguments count as 0.
func mulDiv(a, b, c int64) int64 { return wide.MulDiv(max(a, 0), max(b, 0), max(c, 0), maxValue) }

// ratio returns a/b as a fraction, or 0 if b is.
func ratio(a, b int64) int64 {
	if b <= 0 {
		return 0
	}
	return mulDiv(a, One, b)
}

// perSecond returns the rate of n units in the time d.
func perSecond(n int64, d time.Duration) int64 {
	if n < 0 {
		return -perSecond(-n, d)
	}
	return mulDiv(n, One*int64(time.Second), int64(max(d, 1)))
}

func clamp[T ~int64](x, low, high T) T { return min(max(x, low), high) }
