package steering

import (
	"time"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/enforce/route"
)

// queueFit estimates a backend's queueing delay at half load. That is the slope of its mean latency
// over u/(1-u), where u is its utilization. The fit is a ridge regression with exponentially
// decaying weights.
type queueFit struct{ weight, x, y, xx, xy float64 }

const (
	fitWindow = time.Minute
	// fitPrior is the variance of x at which data and default count equally.
	fitPrior = 0.5
	// Utilizations above fitBelow are skipped, because a small error in them is a large one in x.
	fitBelow = 0.85
	fitRange = 20
)

func (f *queueFit) observe(elapsed float64, s *route.Sample, u float64) {
	if s.Timed == 0 || u > fitBelow {
		return
	}
	x, y, w := u/(1-u), s.Sum.Seconds()/float64(s.Timed), fade(elapsed, fitWindow)
	f.weight += w * (1 - f.weight)
	f.x, f.y = f.x+w*(x-f.x), f.y+w*(y-f.y)
	f.xx, f.xy = f.xx+w*(x*x-f.xx), f.xy+w*(x*y-f.xy)
}

// delay returns the fitted delay in seconds. It is never below the default, which leaves headroom
// for bursts at a fast backend.
func (f *queueFit) delay(capacity float64) float64 {
	usual := max(steer.DefaultQueue, 1/capacity)
	if f.weight == 0 {
		return usual
	}
	variance, covariance := f.xx-f.x*f.x/f.weight, f.xy-f.x*f.y/f.weight
	return clamp((covariance+fitPrior*usual)/(variance+fitPrior), usual, fitRange*usual)
}

// errorRate is the fraction of recent requests that failed. Errors count as latency and never
// lower a capacity: a bug on all backends must not make the nodes refuse good requests too.
type errorRate float64

const (
	// The error rate is an average over errorResponses responses. It also decays over errorWindow,
	// so that an avoided backend is tried again.
	errorResponses, errorWindow = 50, 20 * time.Second
	// Each failure beyond the fraction manyErrors counts as errorCost seconds of latency.
	manyErrors, errorCost = 0.1, 2
)

func (e *errorRate) observe(elapsed float64, s *route.Sample) {
	past := float64(*e) * (1 - fade(elapsed, errorWindow))
	*e = errorRate((past*errorResponses + float64(s.Failed)) / float64(errorResponses+max(s.Answered, s.Timed+s.Failed)))
}

func (e errorRate) penalty() float64 { return errorCost * max(0, float64(e)-manyErrors) }
