package main

import (
	"math"
	"slices"

	"github.com/subak-io/subak/internal/adapt"
)

// Rule names an algorithm that adapts the rate at which a node sends requests to the origin. No
// algorithm sends more than the configured limit.
type Rule string

// The algorithms that are compared.
const (
	Subak   Rule = "subak"
	Fixed   Rule = "fixed limit"
	AIMD    Rule = "AIMD"
	Envoy   Rule = "Envoy gradient"
	AWS     Rule = "AWS SDK"
	Optimum Rule = "clairvoyant"
)

// rule is one node's instance of a Rule. Times are in seconds.
type rule interface {
	// factor returns the multiplier that applies to the node's share until the next tick.
	factor(now float64) float64
	// admit is called for each request that fits in the node's share, and reports whether to send
	// it.
	admit(now float64) bool
	onResponse(now float64, r *request)
}

// passive is the rule that never lowers the node's share.
type passive struct{}

func (passive) factor(float64) float64       { return 1 }
func (passive) admit(float64) bool           { return true }
func (passive) onResponse(float64, *request) {}

// clairvoyant is the ideal algorithm, which is given the origin's true capacity. If the origin
// queues requests, the algorithm sends slightly less than that capacity, because the queue would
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

// aimd is additive increase, multiplicative decrease, evaluated once per second. It lowers the rate
// by 10 % after a refusal, or if the median latency is twice the lowest median so far. Otherwise it
// adds 2 % of the node's share.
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
		a.next = now + 1
		a.refused = false
		a.latencies = a.latencies[:0]
	}
	return 1 - a.cut
}

// gradient models the controller of Envoy's adaptive concurrency filter. It uses Envoy's default
// settings, and the update and measurement intervals from the example in Envoy's manual. It limits
// the requests in flight by comparing the median latency with a baseline latency, which it measures
// with three requests in flight. It ignores status codes.
type gradient struct {
	passive
	jitter          func() float64
	limit, inFlight int
	saved           int // the concurrency limit before the baseline measurement; 0 while not measuring
	began           float64
	unloaded        float64
	update, measure float64 // times of the next limit update and the next baseline measurement
	updatesAtMin    int     // consecutive updates that ended at the minimum limit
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
		g.saved = max(g.limit, gradientMin)
		g.limit = gradientMin
		g.began = now
		g.updatesAtMin = 0
		g.latencies = g.latencies[:0]
	case now >= g.update:
		g.update = now + gradientUpdate
		if len(g.latencies) == 0 {
			return
		}
		scaled := float64(g.limit) * min(max(g.unloaded*(1+gradientBuffer)/median(g.latencies), 0.5), 2)
		next := min(max(int(scaled+math.Sqrt(scaled)), gradientMin), gradientMax)
		g.updatesAtMin++
		if next > gradientMin || g.limit > gradientMin {
			g.updatesAtMin = 0
		}
		g.limit, g.latencies = next, g.latencies[:0]
	}
}

func (g *gradient) admit(now float64) bool {
	g.advance(now)
	if g.inFlight >= g.limit {
		return false
	}
	g.inFlight++
	return true
}

func (g *gradient) onResponse(now float64, r *request) {
	g.advance(now)
	g.inFlight--
	if r.sent < g.began {
		return
	}
	if g.latencies = append(g.latencies, now-r.sent); g.saved > 0 && len(g.latencies) >= gradientSamples {
		g.unloaded = median(g.latencies)
		g.limit = g.saved
		g.saved = 0
		g.latencies = g.latencies[:0]
		g.update, g.measure = now+gradientUpdate, now+gradientMeasure*(1+gradientJitter*g.jitter())
	}
}

// cubic is the rate limiter of the AWS SDKs' adaptive retry mode. The first refusal enables it.
// Each refusal cuts the rate to 70 %, and the rate then recovers along a cubic curve. It ignores
// latency.
type cubic struct {
	passive
	on                  bool
	rate, tokens, taken float64
	peak, cutAt         float64
	// measured is the smoothed rate of responses, which are counted in half-second intervals.
	measured, half, responses float64
}

const cubicKeeps, cubicScale, cubicMin, cubicSmoothing = 0.7, 0.4, 0.5, 0.8

func (c *cubic) fill(now float64) {
	c.tokens, c.taken = min(c.tokens+(now-c.taken)*c.rate, max(c.rate, 1)), now
}

func (c *cubic) admit(now float64) bool {
	c.fill(now)
	if c.on && c.tokens < 1 {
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
		c.peak = c.measured
		if c.on {
			c.peak = min(c.peak, c.rate)
		}
		c.on, c.cutAt = true, now
	}
	// The curve starts at cubicKeeps times the peak rate, and is flat where it reaches the peak
	// again.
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
