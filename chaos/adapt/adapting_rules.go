package main

import (
	"math"
	"slices"

	"github.com/subak-io/subak/internal/adapt"
)

// Rule is a way to decide how much goes to the origin. All stay within the written limit.
type Rule string

// The rules.
const (
	Subak   Rule = "subak"
	Fixed   Rule = "fixed limit"
	AIMD    Rule = "AIMD"
	Envoy   Rule = "Envoy gradient"
	AWS     Rule = "AWS SDK"
	Optimum Rule = "clairvoyant"
)

// rule is one node's part of a Rule. Times are seconds.
type rule interface {
	// factor is on the node's share, until the next tick.
	factor(now float64) float64
	// admit is asked for a request that the share has room for.
	admit(now float64) bool
	onResponse(now float64, r *request)
}

// passive admits the whole share.
type passive struct{}

func (passive) factor(float64) float64       { return 1 }
func (passive) admit(float64) bool           { return true }
func (passive) onResponse(float64, *request) {}

// clairvoyant knows the origin's capacity. It stays a little below that of a queue, which would
// otherwise grow without bound.
type clairvoyant struct {
	passive
	w *world
}

func (c clairvoyant) factor(now float64) float64 {
	o := c.w.originAt(now)
	capacity := o.capacity(c.w.meanCost())
	if o.Accepts == 0 {
		capacity *= 0.97
	}
	return min(1, capacity/c.w.Limit)
}

// aimd judges each second by itself. It backs off by a tenth after a refusal, or if the median
// latency is twice the lowest so far. Otherwise it adds a fiftieth of its share.
type aimd struct {
	passive
	cut, next, lowest float64
	refused           bool
	latencies         []float64
}

func (a *aimd) onResponse(now float64, r *request) {
	if r.refused {
		a.refused = true
	} else {
		a.latencies = append(a.latencies, now-r.sent)
	}
}

func (a *aimd) factor(now float64) float64 {
	if now >= a.next {
		m := median(a.latencies)
		if len(a.latencies) >= 10 && (a.lowest == 0 || m < a.lowest) {
			a.lowest = m
		}
		if a.refused || a.lowest > 0 && m > 2*a.lowest {
			a.cut = 1 - max(0.9*(1-a.cut), float64(adapt.DefaultMin)/adapt.One)
		} else {
			a.cut = max(0, a.cut-0.02)
		}
		a.next, a.refused, a.latencies = now+1, false, a.latencies[:0]
	}
	return 1 - a.cut
}

// gradient is the controller of Envoy's adaptive concurrency filter, with its defaults, and the
// two intervals of the example in its manual. It bounds the requests in flight, by the median
// latency against one that it measures with three in flight. It does not look at statuses.
type gradient struct {
	passive
	jitter          func() float64
	limit, inFlight int
	saved           int // the limit before the measurement; 0 outside of one
	began           float64
	unloaded        float64
	update, measure float64 // when they are due
	updatesAtMin    int     // consecutive updates that ended at the least limit
	latencies       []float64
}

const (
	gradientMin, gradientMax, gradientSamples = 3, 1000, 50
	gradientUpdate, gradientMeasure           = 0.1, 60
	gradientBuffer, gradientJitter            = 0.25, 0.15
)

func (g *gradient) advance(now float64) {
	switch {
	case g.saved > 0:
	case now >= g.measure || g.updatesAtMin >= 5:
		g.saved, g.limit, g.began, g.updatesAtMin, g.latencies = max(g.limit, gradientMin), gradientMin, now, 0, g.latencies[:0]
	case now >= g.update:
		if g.update = now + gradientUpdate; len(g.latencies) == 0 {
			return
		}
		scaled := float64(g.limit) * min(max(g.unloaded*(1+gradientBuffer)/median(g.latencies), 0.5), 2)
		next := min(max(int(scaled+math.Sqrt(scaled)), gradientMin), gradientMax)
		if g.updatesAtMin++; next > gradientMin || g.limit > gradientMin {
			g.updatesAtMin = 0
		}
		g.limit, g.latencies = next, g.latencies[:0]
	}
}

func (g *gradient) admit(now float64) bool {
	if g.advance(now); g.inFlight >= g.limit {
		return false
	}
	g.inFlight++
	return true
}

func (g *gradient) onResponse(now float64, r *request) {
	g.advance(now)
	if g.inFlight--; r.sent < g.began {
		return
	}
	if g.latencies = append(g.latencies, now-r.sent); g.saved > 0 && len(g.latencies) >= gradientSamples {
		g.unloaded, g.limit, g.saved, g.latencies = median(g.latencies), g.saved, 0, g.latencies[:0]
		g.update, g.measure = now+gradientUpdate, now+gradientMeasure*(1+gradientJitter*g.jitter())
	}
}

// cubic is the rate limiter of the AWS SDKs' adaptive retry mode. From the first refusal on, each
// one cuts the rate to 70 %, from where it returns along a cubic curve. It does not look at latency.
type cubic struct {
	passive
	on                  bool
	rate, tokens, taken float64
	peak, cutAt         float64
	// measured is the smoothed rate of answers, which are counted in half seconds.
	measured, half, responses float64
}

const cubicKeeps, cubicScale, cubicMin, cubicSmoothing = 0.7, 0.4, 0.5, 0.8

func (c *cubic) fill(now float64) {
	c.tokens, c.taken = min(c.tokens+(now-c.taken)*c.rate, max(c.rate, 1)), now
}

func (c *cubic) admit(now float64) bool {
	if c.fill(now); c.on && c.tokens < 1 {
		return false
	}
	c.tokens = max(0, c.tokens-1)
	return true
}

func (c *cubic) onResponse(now float64, r *request) {
	c.fill(now)
	c.responses++
	if half := math.Floor(2*now) / 2; half > c.half {
		c.measured += cubicSmoothing * (c.responses/(half-c.half) - c.measured)
		c.half, c.responses = half, 0
	}
	if r.refused {
		if c.peak = c.measured; c.on {
			c.peak = min(c.peak, c.rate)
		}
		c.on, c.cutAt = true, now
	}
	// The curve starts at cubicKeeps of the peak, and is flat where it regains it.
	regained := math.Cbrt(c.peak * (1 - cubicKeeps) / cubicScale)
	past := now - c.cutAt - regained
	c.rate = max(min(c.peak+cubicScale*(past*past*past), 2*c.measured), cubicMin)
}

// median sorts the values. It returns 0 if there are none.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)/2]
}
