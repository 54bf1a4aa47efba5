package steer

import "math"

const (
	// DefaultQueue is the value of Backend.Queue, the queueing delay at half load in seconds, that
	// is used if the field is 0.
	DefaultQueue = 0.005
	// MaxUtilization is the part of the backends' capacity that may be admitted.
	MaxUtilization = 0.90
	// AllowedUtilization is the fraction of a backend's capacity that all traffic sources together
	// may use.
	AllowedUtilization = 0.95
	// Knee is the utilization above which a backend's price (its marginal delay) grows only
	// linearly with load. An overloaded backend thus has a finite price, which still rises with
	// load and so steers traffic away.
	Knee = 0.98
)

// Backend is a server whose delay at utilization u is Base + Queue*u/(1-u).
type Backend struct {
	// Capacity is the rate at which the backend saturates. It is 0 for one that is down.
	Capacity float64
	// Base is the delay without load.
	Base float64
	// Queue is the delay added at half load. 0 means DefaultQueue.
	Queue float64
}

// MM1 returns the M/M/1 queue, whose delay is 1/(capacity-load).
func MM1(capacity float64) Backend {
	return Backend{Capacity: capacity, Base: 1 / capacity, Queue: 1 / capacity}
}

// Admissible returns the total rate that may be admitted in front of the backends.
func Admissible(backends []Backend) float64 {
	total := 0.0
	for _, b := range backends {
		total += sanitize(b.Capacity)
	}
	return MaxUtilization * total
}

// Delay returns the mean time that a request spends at the backend, or +Inf if it is down.
func (b Backend) Delay(load float64) float64 {
	if !b.up() || load <= 0 {
		return b.Price(0)
	}
	total, _, _ := b.curve(load)
	return total / load
}

// Price returns the derivative of load*Delay(load), or +Inf if the backend is down.
func (b Backend) Price(load float64) float64 {
	if !b.up() {
		return math.Inf(1)
	}
	_, price, _ := b.curve(load)
	return price
}

// LoadAt is the inverse of Price. It is negative for a price below Base.
func (b Backend) LoadAt(price float64) float64 {
	const idle = 1 - Knee
	switch z := 1 + (price-b.Base)/b.queue(); {
	case !b.up():
		return 0
	case z < 1:
		return b.Capacity * (z - 1) / 2
	case z > 1/(idle*idle):
		return b.Capacity * (Knee + (z-1/(idle*idle))*idle*idle*idle/2)
	default:
		return b.Capacity * (1 - 1/math.Sqrt(z))
	}
}

// curve returns load*Delay(load) and its first two derivatives. Below zero load and above the
// utilization Knee, the function is extended as a parabola, so that it is strictly convex
// everywhere, as the solvers require.
func (b Backend) curve(load float64) (total, price, slope float64) {
	within := min(max(load, 0), Knee*b.Capacity)
	stretch, q := b.Capacity/(b.Capacity-within), b.queue()
	total = within * (b.Base + q*(stretch-1))
	price = b.Base + q*(stretch*stretch-1)
	slope = 2 * q * stretch * stretch * stretch / b.Capacity
	beyond := load - within
	return total + beyond*(price+slope*beyond/2), price + slope*beyond, slope
}

func (b Backend) up() bool { return sanitize(b.Capacity) > 0 }

func (b Backend) queue() float64 {
	if b.Queue > 0 {
		return b.Queue
	}
	return DefaultQueue
}

const (
	minDelay  = 1e-4
	delayStep = 1.05
)

// EncodeDelay rounds a delay to one byte, in steps of 5 % from 0.1 ms to 24 s.
// +Inf and NaN become 255.
func EncodeDelay(seconds float64) uint8 {
	if !finite(seconds) {
		return math.MaxUint8
	}
	steps := math.Log(max(seconds, minDelay)/minDelay) / math.Log(delayStep)
	return uint8(min(math.Round(steps), math.MaxUint8-1))
}

// DecodeDelay is the inverse of EncodeDelay.
func DecodeDelay(code uint8) float64 {
	if code == math.MaxUint8 {
		return math.Inf(1)
	}
	return minDelay * math.Pow(delayStep, float64(code))
}
