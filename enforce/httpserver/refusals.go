package httpserver

import (
	"hash/maphash"
	"time"
)

// This file has the arithmetic of pause.go. Times are durations since the server was created.

// A connection gets a burst of refusals without a pause. It must cover a large page. But thousands of
// flooding connections with such a burst each would saturate the node for half a minute. So a
// connection begins with a small burst, and gets the large one in either of two ways:
//
//   - One of its requests is admitted while at most half of the small burst is spent. A browser gets
//     a document before it asks for the rest of the page.
//   - It takes one of the server's spare bursts, which only a flood exhausts.
//
// It loses the large burst when a flooded limit refuses it, because many of a flood's first requests
// are admitted too. At a high rate, either burst is at least one second of the rate.
const (
	smallBurst, largeBurst = 10, 100
	spareBursts            = 10
	spareBurstEvery        = time.Second
)

// refusalRate is the rate of refusals that each connection of a server may get.
type refusalRate struct {
	interval     time.Duration // what one refusal costs
	small, large time.Duration // the cost of each burst
	sparesFullAt time.Duration // when the token bucket of spare bursts is full again
}

func newRefusalRate(perSecond float64) refusalRate {
	interval := max(time.Duration(float64(time.Second)/perSecond), 1)
	return refusalRate{interval: interval, small: max(smallBurst*interval, time.Second), large: max(largeBurst*interval, time.Second)}
}

func (r *refusalRate) takeSpareBurst(now time.Duration) (ok bool) {
	fullAt := max(r.sparesFullAt, now) + spareBurstEvery
	if ok = fullAt-now <= spareBursts*spareBurstEvery; ok {
		r.sparesFullAt = fullAt
	}
	return ok
}

// A limit is flooded once it has refused floodBurst requests more than one for each floodInterval.
const floodBurst, floodInterval = 1000, 10 * time.Millisecond

// floods has a token bucket for the refusals of each limit. There may be a million limits, so they
// share buckets by hash; few are flooded at a time.
type floods struct {
	seed   maphash.Seed
	fullAt [1024]time.Duration
}

// refuse counts a refusal, and reports whether its limit is flooded.
func (f *floods) refuse(now time.Duration, limit LimitID) (flooded bool) {
	fullAt := &f.fullAt[maphash.Comparable(f.seed, limit)%uint64(len(f.fullAt))]
	if flooded = *fullAt-now >= floodBurst*floodInterval; !flooded {
		*fullAt = max(*fullAt, now) + floodInterval
	}
	return flooded
}

// refusalAccount is the token bucket of one connection.
type refusalAccount struct {
	paidAt  time.Duration // when the bucket is full again
	large   bool          // the connection has the large burst
	inFlood bool          // a flooded limit has refused it since the bucket was last full
	visitor bool          // it keeps the large burst; see visitors.go
}

// admit reports whether an admission counts in the connection's favour.
func (a *refusalAccount) admit(now time.Duration, rate *refusalRate) (counts bool) {
	counts = a.paidAt-now <= rate.small/2
	a.large = a.large || counts
	return counts
}

// refuse charges a refusal, and returns the time until which the connection must not be read.
//
// The requests that were read together with this one overdraw the bucket. Debt beyond pauseMax is
// dropped, so that no pause lasts longer.
func (a *refusalAccount) refuse(now, pauseMax time.Duration, rate *refusalRate, flooded bool) (until time.Duration) {
	a.inFlood = flooded || a.inFlood && a.paidAt > now
	a.paidAt = max(a.paidAt, now) + rate.interval
	switch {
	case a.visitor: // it keeps the large burst even in a flood
		a.large = true
	case a.inFlood:
		a.large = false
	case !a.large && a.paidAt-now > rate.small: // the small burst is spent
		a.large = rate.takeSpareBurst(now)
	}
	a.paidAt = min(a.paidAt, now+a.burst(rate)+pauseMax)
	return a.paidAt - a.burst(rate)
}

func (a *refusalAccount) burst(rate *refusalRate) time.Duration {
	if a.large {
		return rate.large
	}
	return rate.small
}

// clientRate estimates how many requests a client would send without pauses. Its methods take the
// connection's total of requests.
type clientRate struct {
	since    time.Duration // the start of the current measurement
	before   int64         // the requests until then
	unpaused int64         // requests per second before the first pause; 0 until then
}

// pause is called when a pause begins, and returns the requests per second that pauses withhold.
//
// Only the time before the first pause shows the client's own rate. After a pause, a client with a
// fixed rate sends its backlog as fast as any flood. The client may since have become faster, so the
// result is at least a quarter of its present rate, which lets a node's share grow until the
// refusals end.
func (r *clientRate) pause(now time.Duration, requests int64) (withheld int64) {
	present := (requests - r.before) * 1e6 / max((now-r.since).Microseconds(), 1)
	r.since, r.before = now, requests
	if r.unpaused == 0 {
		r.unpaused = max(present, 1)
		return r.unpaused
	}
	return max(r.unpaused-present, present/4)
}
