package audit

import (
	"math"
	"slices"
)

// limiter reports whether a request of one key is admitted at time now, in ms.
type limiter func(now int) bool

func fixedWindow(rate int) limiter { return windows(rate, false) }

func slidingCounter(rate int) limiter { return windows(rate, true) }

func windows(rate int, sliding bool) limiter {
	counts := map[int]int{}
	return func(now int) bool {
		window := now / second
		used := counts[window] * second
		if sliding {
			used += counts[window-1] * (second - now%second)
		}
		if used+second > rate*second {
			return false
		}
		counts[window]++
		return true
	}
}

func slidingLog(rate int) limiter {
	var log []int
	return func(now int) bool {
		if len(log) >= rate && now-log[len(log)-rate] < second {
			return false
		}
		log = append(log, now)
		return true
	}
}

// tokenBucket returns a token bucket whose size is one second of its rate.
func tokenBucket(rate int) limiter {
	emptyAt := -second * rate // times are multiplied by the rate, so that nothing is rounded
	return func(now int) bool {
		next := max(emptyAt, (now-second)*rate) + second
		if next > now*rate {
			return false
		}
		emptyAt = next
		return true
	}
}

// sustained returns the long-run throughput of an attacker that uses its keys round-robin.
func sustained(newLimiter func(rate int) limiter, keys int) float64 {
	const warm, seconds = 2, 10
	served := 0
	for key := range keys {
		admit := newLimiter(quota)
		for i := key; i < (warm+seconds)*attackerRate; i += keys {
			if now := i * second / attackerRate; admit(now) && now >= warm*second {
				served++
			}
		}
	}
	return float64(served) / seconds
}

// concave returns the throughput of an attacker whose k keys share 1 + ln k quotas, up to a maximum
// of three.
func concave(keys int) float64 {
	quotas := min(1+math.Log(float64(keys)), 3)
	return sustained(func(rate int) limiter { return tokenBucket(int(quotas * float64(rate))) }, 1)
}

// bestSecond returns the maximum number of requests that a previously idle key can get admitted in
// one second, over all start times.
func bestSecond(newLimiter func(rate int) limiter) float64 {
	best := 0
	for start := 0; start < second; start += 20 {
		admit, served := newLimiter(quota), 0
		for now := start; now < start+second; now++ {
			if admit(now) {
				served++
			}
		}
		best = max(best, served)
	}
	return float64(best)
}

// concurrent returns the rate of a client with 16 threads, under a cap on each key's requests
// in flight.
func concurrent(keys int) float64 {
	const threads, seats, service = 16, 4, 100
	threadFree := make([]int, threads)
	seatFree := make([]int, keys*seats)
	served := 0
	for now := range second {
		for thread, free := range threadFree {
			if seat := slices.IndexFunc(seatFree, func(at int) bool { return at <= now }); free <= now && seat >= 0 {
				threadFree[thread] = now + service
				seatFree[seat] = now + service
				served++
			}
		}
	}
	return float64(served)
}
