package quota

import (
	"math"
	"math/bits"
	"time"

	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/subak-io/subak/allocator"
)

// grant is a token bucket in the form that Envoy can enforce: whole tokens per whole seconds. The
// zero grant refuses everything.
type grant struct {
	tokens  uint32 // the capacity, and also the initial fill of a new bucket
	fill    uint32 // tokens for each interval
	seconds uint32 // the interval
}

const (
	secondsMax = 86_400 // the longest fill interval, so the minimum rate is one request a day
	tries      = 32     // how many candidate fill intervals grantFor tries (token counts instead, for rates below 1/s)
	nearEnough = 2048   // grantFor stops searching once it is within 1/nearEnough of the requested rate
	unit       = int64(allocator.Unit)
)

// grantFor returns the largest rate that Envoy can enforce without exceeding rate, for requests of
// the given cost. The caller sets the grant's tokens.
func grantFor(rate allocator.Rate, cost int64) (g grant) {
	micro := int64(rate) / cost // micro-requests per second
	if micro <= 0 {
		return grant{}
	}
	near := func() bool {
		return g.fill > 0 && micro-int64(g.fill)*unit/int64(g.seconds) <= micro/nearEnough
	}
	try := func(n, s int64) {
		if n <= 0 || s > secondsMax {
			return
		}
		isFaster := n*int64(g.seconds) > int64(g.fill)*s // n requests in s seconds, compared with the best grant so far
		if g.fill == 0 || isFaster {
			g = grant{fill: uint32(n), seconds: uint32(s)}
		}
	}
	for i := int64(1); i <= tries && !near(); i++ {
		if micro >= unit {
			try(int64(min(uint64(micro)*uint64(i)/uint64(unit), math.MaxUint32)), i)
		} else {
			try(i, (i*unit+micro-1)/micro)
		}
	}
	return g
}

// rate returns the grant's rate in budget units, rounded up.
func (g grant) rate(cost int64) allocator.Rate {
	if g.fill == 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(g.fill)*uint64(unit), uint64(cost))
	lo, carry := bits.Add64(lo, uint64(g.seconds)-1, 0)
	hi += carry
	if hi >= uint64(g.seconds) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(g.seconds))
	return allocator.Rate(min(q, math.MaxInt64))
}

// bucketSize returns the capacity, in requests, of the token bucket for an assignment: an eighth of
// what accrues at rate during burst, and at least one.
func bucketSize(rate allocator.Rate, cost int64, burst time.Duration) uint32 {
	t := earned(rate, int64(burst)/burstParts) / (cost * unit)
	return uint32(min(max(t, 1), math.MaxUint32))
}

// An assignment's token bucket holds only 1/burstParts of the budget's burst. Envoy may refill a
// bucket each time that it is replaced, and the rest of the burst covers several such refills.
const burstParts = 8

// earned returns the micro-units that accrue at rate in ns nanoseconds, rounded down and at most
// 2^62.
func earned(rate allocator.Rate, ns int64) int64 {
	if rate <= 0 || ns <= 0 {
		return 0
	}
	return mulDiv(int64(rate), ns, int64(time.Second))
}

// strategy encodes the grant as an Envoy RateLimitStrategy. Envoy ignores a new bucket that differs
// from the old one only in the seconds of its fill interval, but it does compare the nanoseconds.
// So the nanoseconds field is set to the number of seconds, which changes the rate by at most a
// billionth.
func (g grant) strategy() *typev3.RateLimitStrategy {
	if g.fill == 0 || g.tokens == 0 {
		return blanket(typev3.RateLimitStrategy_DENY_ALL)
	}
	return &typev3.RateLimitStrategy{Strategy: &typev3.RateLimitStrategy_TokenBucket{TokenBucket: &typev3.TokenBucket{
		MaxTokens:     g.tokens,
		TokensPerFill: wrapperspb.UInt32(g.fill),
		FillInterval:  &durationpb.Duration{Seconds: int64(g.seconds), Nanos: int32(g.seconds)},
	}}}
}

func blanket(rule typev3.RateLimitStrategy_BlanketRule) *typev3.RateLimitStrategy {
	return &typev3.RateLimitStrategy{Strategy: &typev3.RateLimitStrategy_BlanketRule_{BlanketRule: rule}}
}
