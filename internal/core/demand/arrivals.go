package demand

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/wide"
)

const (
	// The arrivals of the last two seconds are counted in windows.
	windows, window = 8, 250 * time.Millisecond
	// Traffic is steady if the variance of those counts is at most steadyDispersion times their mean.
	// The ratio is 1 for independent requests, and about 8 for pages of 20 requests.
	steadyDispersion = 2.5
	// Fewer windows suffice to show steady traffic, if they have more requests than a large page.
	steadyWindowsMin, steadyRequestsMin = 3, 80
	// horizon is about the time that a fetch takes. The requests of the next horizon are predicted
	// from those of the last.
	horizon = 100 * time.Millisecond
)

// arrivals tells the lasting traffic of a class from its bursts. Amounts are micro-units.
type arrivals struct {
	readAt     int64
	latest     int64              // the arrivals, decayed with the time constant horizon
	counts     [1 + windows]int64 // counts[0] is still being filled, until countedTo
	countedTo  int64
	largeUntil int64
	steadyRate allocator.Rate // the lowest mean since the traffic was last steady

	// batchedUntil is when the windows no longer contain requests that a starved process read late.
	batchedUntil int64
}

// add records the arrivals since the last call, and returns the time since then.
func (a *arrivals) add(now, arrived int64) time.Duration {
	elapsed := max(now-a.readAt, 0)
	a.readAt, a.latest = now, wide.MulDiv(a.latest, int64(horizon), int64(horizon)+elapsed, a.latest)+arrived
	if now-a.countedTo > int64(windows*window) {
		a.counts, a.countedTo = [1 + windows]int64{}, now-now%int64(window)
	}
	for ; now >= a.countedTo; a.countedTo += int64(window) {
		copy(a.counts[1:], a.counts[:])
		a.counts[0] = 0
	}
	a.counts[0] += arrived
	return time.Duration(elapsed)
}

func (a *arrivals) batched() bool { return a.readAt < a.batchedUntil }

// lasting returns the rate of the traffic that has lasted through all windows. If the traffic is
// steady, that is its mean, and otherwise the rate of the quietest window. request is the cost of
// one request.
func (a *arrivals) lasting(request int64) (rate allocator.Rate, steady bool) {
	if mean, steady := meanOf(a.counts[1:], request); steady {
		return mean, true
	}
	return perSecond(slices.Min(a.counts[1:]), window), false
}

// meanOf returns the mean rate of some windows, and whether their traffic is steady.
func meanOf(counts []int64, request int64) (rate allocator.Rate, steady bool) {
	// The sums are exact for any count that matters, so rounding cannot differ between machines.
	var sum, squares float64
	var mean int64
	size := float64(len(counts))
	for _, count := range counts {
		n := float64(count / request)
		sum, squares, mean = sum+n, squares+float64(n*n), mean+count/int64(len(counts))
	}
	return perSecond(mean, window), float64(size*squares)-float64(sum*sum) <= steadyDispersion*size*sum
}

// lastingMax returns the most that the traffic should demand without its bursts. Steady traffic gets
// twice its mean, which leaves its demand to the estimator, because that is less noisy.
func (a *arrivals) lastingMax(request int64) allocator.Rate {
	mean, steady := meanOf(a.counts[1:], request)
	if steady {
		a.steadyRate = mean
		return 2 * mean
	}
	// Traffic that has just begun would empty its bucket before it has lasted through all windows.
	for n := windows - 1; n >= steadyWindowsMin; n-- {
		if rate, steady := meanOf(a.counts[1:1+n], request); steady && rate > perSecond(request, time.Duration(n)*window/steadyRequestsMin) {
			return 2 * rate
		}
	}
	// A short stall of the node or of the network empties one window, but hardly lowers the mean.
	a.steadyRate = min(a.steadyRate, mean)
	return max(a.steadyRate, perSecond(slices.Min(a.counts[1:]), window))
}

// demandMax returns the most that the class should demand if others need the rate. That is the rate
// of its lasting traffic, unless the traffic is too large for stored tokens to absorb. draining means
// that the class's bucket is less than half full.
func (a *arrivals) demandMax(request int64, large, draining bool) allocator.Rate {
	rate := a.lastingMax(request)
	if a.batched() { // the node reads requests late and in batches, so only their mean says what clients send
		mean, _ := meanOf(a.counts[1:], request)
		rate = min(rate, mean)
	}
	if large { // until the windows contain only the new traffic
		a.largeUntil = a.readAt + int64((1+windows)*window)
	}
	switch {
	case a.readAt >= a.largeUntil:
		return rate
	case draining:
		return enforce.MaxRate
	}
	// Much more rate than the last moment's requests have needed would overflow the bucket.
	return max(rate, perSecond(a.latest, horizon)/5*6)
}

func perSecond(amount int64, span time.Duration) allocator.Rate {
	return allocator.Rate(wide.MulDiv(amount, int64(time.Second), int64(span), int64(enforce.MaxRate)))
}
