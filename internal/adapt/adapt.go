// Package adapt estimates the rate that an overloaded origin can currently serve, as a factor of
// the configured limit. Frontends report the origin's responses to it, and package core applies the
// factor to the node's share. The factor can only lower a limit, so the bound on admissions does
// not depend on this package.
//
//	frontend -> Origin -> Observer -> Report in the node's gossip row
//	         -> every node's Follower -> Estimator -> factor
//
// # Model
//
// Time is divided into steps of about a second, or longer at low rates. In each step, an
// [Estimator] evaluates the [Sums] of all nodes' responses. Each rule may propose a rate, and the
// lowest proposal wins. Without a proposal the rate grows, slowly at first and then faster.
//
//	throttle.go  the origin rejects requests (429, 503)
//	pause.go     the origin rejects all requests until a Retry-After (closure.go)
//	headroom.go  the origin rejects the bursts of a class that has priority over the busiest one
//	queue.go     latency rises because requests queue at the origin
//	stated.go    rate limit headers (headers.go) or load reports show little capacity left
//
// The estimator's entire state travels in each [Report], so any node can compute the next step, and
// all nodes adopt the newest result (follower.go). Fifty nodes therefore back off and probe like
// one client. An [Observer] excludes limits that apply to only one caller, model or route
// (refusals.go, coverage.go, models.go). A [Tracker] applies the queue rule to a single backend, for package
// steering.
//
// A pause begins within a tick or two of the third refusal in a row. If other callers, routes or nodes
// seem to be served, it needs 20 refusals in a row and a second, and if requests vary, up to 3 s more.
// The nodes resume at the origin's average accepted rate, including the pause, but at no less than half
// of their last rate. Without rate limit headers, they use over 85 % of a cap such as 100 calls in each
// 10 s, and with a limit of twice the cap, the origin refuses 3 to 15 % of the calls. To simulate that,
// run "go run ./chaos/adapt -all -only 'a cap' -nodes 3".
//
// # Example
//
// The limit is 1000/s, three nodes use all of it, and the origin starts to accept only 600/s.
//
//   - In the next step the reports add up to 1000 requests, of which 400 were throttled. The
//     throttling rule proposes the accepted rate plus 0.5 %, which is 603/s. Every node multiplies
//     its share by 0.603.
//   - In the following steps about 3 of 603 requests are throttled. That shows that the origin's
//     limit is still there, so the rate stays.
//   - The origin recovers, and no rule proposes a rate. The rate grows by 0.5 % in the first step.
//     The growth per step then rises by half in each step until it reaches 8 %, and doubles from
//     there. The factor is back at 1 after about ten steps.
//   - Had the origin rejected only one tenant's requests while it served the others, the factor
//     would have stayed at 1.
//
// Rates are millionths of a unit per second, fractions are millionths, and timestamps are
// nanoseconds of the caller's clock. [Observer] is safe for concurrent use, as are the methods of
// [Origin] in origin.go. Other types are not.
package adapt

import (
	"time"

	"github.com/subak-io/subak/internal/base/wide"
)

const (
	// One is the factor that leaves a limit unchanged.
	One = 1_000_000
	// DefaultMin is the minimum factor, unless [Settings] specifies another.
	DefaultMin = 5 * percent
	// MaxPause is the longest pause for a Retry-After. After a pause, further Retry-After headers
	// are ignored for as long as the pause lasted, or until the origin serves requests again.
	MaxPause = time.Minute

	percent = One / 100
	// maxValue caps every value, so that the sum of a few cannot overflow.
	maxValue = 1 << 58
)

// Settings describes the limit that is adapted. It may change from one call to the next.
type Settings struct {
	// Limit is the rate at factor One. During a partition, it is the part of the limit that this
	// side holds.
	Limit int64
	// Written is the entire configured limit. If it changes or differs between nodes, a lowered
	// rate is preserved as an absolute rate, not as a factor. It may be 0.
	Written int64
	// Min is the lowest factor. 0 means DefaultMin.
	Min int64
	// Latency is the typical latency above which the origin counts as queueing. If it is 0, the
	// threshold is derived from the latency without load.
	Latency time.Duration

	// Only a Tracker sets the remaining fields:
	//
	//   - slack is the minimum delay that counts as a queue.
	//   - trialDelay is how long latency must be high before the rate is lowered to test for a
	//     queue.
	//   - weight is the number of requests that each observed request represents.
	//   - hurry means that a queue seems to be forming, so the estimator's steps are shortened.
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
	Queueing                 // requests wait in a queue at the origin
	Stated                   // the origin's rate limit headers show little capacity left
	Loaded                   // the origin's load reports show full load
	Paused                   // the origin rejects all requests, with a Retry-After
	Recovering               // the origin serves all requests, and the factor is rising
	numReasons
)

// String returns one word, for metrics and JSON.
func (w Reason) String() string {
	return [numReasons]string{"unlimited", "throttling", "queueing", "stated", "loaded", "paused", "recovering"}[w]
}

// Words returns a clause that completes the sentence "the limit is lowered because ...".
func (w Reason) Words() string {
	return [numReasons]string{
		"", "the origin throttles requests", "requests queue up at the origin",
		"the origin's rate limit headers say that it takes no more", "the origin reports full load",
		"the origin asks for a pause with Retry-After", "the origin was overloaded, and the rate is rising again",
	}[w]
}

// State holds the factor by which a node multiplies its share of the limit to relieve an overloaded
// origin, with the reason and the measurements behind that factor.
type State struct {
	// Factor is between Settings.Min and One, or 0 while Reason is Paused.
	Factor int64
	Reason Reason
	// Since is when the factor fell below One, if it is below One.
	Since int64
	// Until is the end of the pause while Reason is Paused, and otherwise 0.
	Until int64
	// Throttled is the fraction of requests that the origin refused in the last step.
	Throttled int64
	// Latency is the typical latency in the last step, and Baseline is the latency without a queue.
	// Both are 0 before the first response. Latency is also 0 after a step without responses.
	Latency, Baseline time.Duration
}

// Scale returns x times a fraction. Neither may be negative.
func Scale(x, fraction int64) int64 { return mulDiv(x, fraction, One) }

// mulDiv returns a*b/c, capped at maxValue, which is also the result if c is 0. Negative arguments
// count as 0.
func mulDiv(a, b, c int64) int64 { return wide.MulDiv(max(a, 0), max(b, 0), max(c, 0), maxValue) }

// ratio returns a/b in millionths, or 0 if b is not positive.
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
