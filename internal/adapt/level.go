package adapt

import (
	"math/bits"
	"time"
)

// Latencies are averaged by their logarithms, called levels. That mean is close to the median and
// robust against a few very slow responses, and unlike a median it can be summed over nodes.
const (
	levelBits = 5
	// doubling is how much a level (a fixed-point logarithm of latency) grows when the latency
	// doubles.
	doubling = 1 << levelBits
	// Latencies are clamped to the range from shortest to longest.
	shortest, longest = 128 * time.Microsecond, time.Hour
)

// level returns the binary logarithm of a latency in microseconds, times doubling. It is linear
// between powers of two.
func level(d time.Duration) int64 {
	us := clamp(d, shortest, longest).Microseconds()
	power := bits.Len64(uint64(us)) - 1
	return int64(power)<<levelBits + us>>(power-levelBits) - doubling
}

// latencyAt is the inverse of level.
func latencyAt(l int64) time.Duration {
	l = clamp(l, level(shortest), level(longest))
	return time.Duration((doubling+l%doubling)<<(l>>levelBits-levelBits)) * time.Microsecond
}

// isqrt returns the square root, rounded down.
func isqrt(n int64) int64 {
	if n <= 0 {
		return 0
	}
	x := int64(1) << ((bits.Len64(uint64(n)) + 1) / 2)
	for y := (x + n/x) / 2; y < x; y = (x + n/x) / 2 {
		x = y
	}
	return x
}
