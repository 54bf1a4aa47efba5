package routing

import (
	"fmt"

	"github.com/subak-io/subak/allocator/steer"
)

// router is a method in one run.
type router interface {
	// observe shows it the flow of tick t, after which it plans the next tick.
	observe(t int, flow [][]float64)
	// route writes where a location's rate goes. Any rest is refused.
	route(location int, rate float64, into []float64)
}

// Method is a way to choose backends.
type Method struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// Ours says that Subak's nodes run it.
	Ours bool `json:"ours"`
	// Each scenario counts the best of the settings, so that no rival loses by a bad default.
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
		{"waterfall", "the nearest backend with room, then the next, by a controller", false, fills},
		{"load-aware", "Envoy's load-aware locality rule", false, localities},
		{"least-latency", "the better of two hosts by smoothed latency and requests in flight", false,
			[]setting{{"decay 10 s", leastLatency(10)}, {"decay 1 s", leastLatency(1)}}},
		{"price", "Subak: each node follows the prices of the reported loads", true, []setting{{"", newNodes(steer.Price)}}},
		{"market", "Subak: each node solves for the prices of the whole cluster", true, []setting{{"", newNodes(steer.Market)}}},
	}
}
