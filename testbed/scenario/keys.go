package scenario

import (
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
)

// Keys gives every client address its own key limit, and draws the client of each request from a
// Zipf distribution. Each client is assigned to one node's city, round-robin. That assignment also
// determines how the load is divided among the nodes, overriding [Load.Spread].
type Keys struct {
	Count  int           `yaml:"count"`
	Limit  int64         `yaml:"limit"` // requests per key and window
	Window time.Duration `yaml:"window"`
	// Local is the percentage of a client's requests that go to the node in the client's assigned
	// city. The rest go to a random node.
	Local config.Percent `yaml:"local"`
}

const (
	zipfExponent = 1.1
	maxKeys      = 1 << 20
)

// Sums returns cumulative weights for drawing keys at one node. Entry k is the fraction of all
// requests that arrive at that node with one of the keys 0 to k.
func (k *Keys) Sums(node, nodes int) []float64 {
	local := float64(k.Local) / float64(config.Whole)
	sums := make([]float64, k.Count)
	here := 0.0
	all := 0.0
	for key := range sums {
		weight := math.Pow(float64(key+1), -zipfExponent)
		here += weight * (1 - local) / float64(nodes)
		if key%nodes == node {
			here += weight * local
		}
		sums[key] = here
		all = all + weight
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
