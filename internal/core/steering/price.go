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
	// fitPrior is the variance of the regression's input, u/(1-u), at which the measured slope and
	// the default delay have equal weight.
	fitPrior = 0.5
	// Utilizations u above fitBelow are skipped, because a small error in u is then a large error
	// in u/(1-u).
	fitBelow = 0.85
	fitRange = 20
)

func (f *queueFit) observe(elapsed float64, s *route.Sample, u float64) {
	if s.Timed == 0 || u > fitBelow {
		return
	}
	x := u / (1 - u)
	y := s.Sum.Seconds() / float64(s.Timed)
	w := fade(elapsed, fitWindow)
	f.weight += w * (1 - f.weight)
	f.x, f.y = f.x+w*(x-f.x), f.y+w*(y-f.y)
	f.xx, f.xy = f.xx+w*(x*x-f.xx), f.xy+w*(x*y-f.xy)
}

// delay returns the backend's estimated queueing delay at half load, in seconds. The result is
// never below the default delay, so that even a fast backend keeps headroom for bursts.
func (f *queueFit) delay(capacity float64) float64 {
	usual := max(steer.DefaultQueue, 1/capacity)
	if f.weight == 0 {
		return usual
	}
	variance, covariance := f.xx-f.x*f.x/f.weight, f.xy-f.x*f.y/f.weight
	return clamp((covariance+fitPrior*usual)/(variance+fitPrior), usual, fitRange*usual)
}

// errorRate is the fraction of a backend's recent requests that failed. Errors add a penalty to the
// backend's latency, but never lower its estimated capacity. Otherwise a bug on all backends would
// make the nodes refuse good requests too.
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
