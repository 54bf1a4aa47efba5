package routing

import (
	"fmt"

	"github.com/subak-io/subak/allocator/steer"
)

// router is the state of one routing method during one run.
type router interface {
	// observe reports the traffic flow of tick t to the router, which then plans the next tick.
	observe(t int, flow [][]float64)
	// route splits a location's request rate over the backends, and writes the result to into. Any
	// remainder is refused.
	route(location int, rate float64, into []float64)
}

// Method is a way to choose backends.
type Method struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// Ours is set for the methods that Subak's nodes implement, as opposed to the baselines.
	Ours bool `json:"ours"`
	// settings lists the parameter choices to try for this method. Each scenario reports the choice
	// with the lowest latency, so that no baseline method loses because of a bad default.
	settings []setting
}

type setting struct {
	name  string
	start func(*world) router
}

// Methods returns all methods.
func Methods() []Method {
	var fills, localities []setting
	for percent := 50; percent <= 95; percent += 5 {
		fills = append(fills, setting{fmt.Sprintf("full at %d %%", percent), waterfall(float64(percent) / 100)})
	}
	for _, threshold := range []float64{0, 0.05, 0.1, 0.2, 0.3} {
		localities = append(localities,
			setting{fmt.Sprintf("threshold %g, every 1 s over 5 s", threshold), loadAware(threshold, 5, 5)},
			setting{fmt.Sprintf("threshold %g, every 5 s over 1 s", threshold), loadAware(threshold, 25, 1)},
			setting{fmt.Sprintf("threshold %g, every 1 s over 1 s", threshold), loadAware(threshold, 5, 1)},
			setting{fmt.Sprintf("threshold %g, every 0.2 s over 1 s", threshold), loadAware(threshold, 1, 1)})
	}
	return []Method{
		{"nearest", "the backend with the shortest round trip", false, []setting{{"", nearest}}},
		{"static", "all backends in proportion to their capacity", false, []setting{{"", static}}},
		{"waterfall", "the nearest backend with spare capacity, then the next, by a controller", false, fills},
		{"load-aware", "Envoy's load-aware locality rule", false, localities},
		{"least-latency", "the better of two hosts by smoothed latency and requests in flight", false,
			[]setting{{"decay 10 s", leastLatency(10)}, {"decay 1 s", leastLatency(1)}}},
		{"price", "Subak: each node follows the prices of the reported loads", true, []setting{{"", newNodes(steer.Price)}}},
		{"market", "Subak: each node solves for the prices of the whole cluster", true, []setting{{"", newNodes(steer.Market)}}},
	}
}
