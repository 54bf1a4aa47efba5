package scenario

import (
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
)

// Keys gives every client address a limit of its own, and draws the clients of all load by Zipf's
// law. Each key has one city, and they take the cities in turn. That also divides the load among
// the nodes, whatever it says itself.
type Keys struct {
	Count  int           `yaml:"count"`
	Limit  int64         `yaml:"limit"` // requests of a key in a window
	Window time.Duration `yaml:"window"`
	// Local is the part of a key's requests that is sure to come to its city. The rest comes to any.
	Local config.Percent `yaml:"local"`
}

const (
	zipfExponent = 1.1
	maxKeys      = 1 << 20
)

// Sums returns for each key the part of all requests that come to one node with it, or with a key
// before it.
func (k *Keys) Sums(node, nodes int) []float64 {
	local := float64(k.Local) / float64(config.Whole)
	sums, here, all := make([]float64, k.Count), 0.0, 0.0
	for key := range sums {
		weight := math.Pow(float64(key+1), -zipfExponent)
		if here += weight * (1 - local) / float64(nodes); key%nodes == node {
			here += weight * local
		}
		sums[key], all = here, all+weight
	}
	for key := range sums {
		sums[key] /= all
	}
	return sums
}

func (c *validator) keys() {
	k := c.s.Keys
	if k == nil {
		if slices.ContainsFunc(c.s.Expectations, func(cl Expectation) bool { return cl.Kind == KeysKept || cl.Kind == KeysAtHand }) {
			c.Fault("keys", "is missing, but a claim is about keys", "write such as {count: 5000, limit: 100, window: 20s, local: 90%}")
		}
		return
	}
	within(c, "keys.count", k.Count, 1, maxKeys, "write 5000")
	within(c, "keys.limit", k.Limit, 1, math.MaxInt32, "write 100")
	within(c, "keys.window", k.Window, time.Second, time.Hour, "write 20s")
	within(c, "keys.local", k.Local, 0, config.Whole, "write 90%")
	if c.s.Trace != nil {
		c.Fault("keys", "stands beside a trace", "remove one of the two")
	}
}
