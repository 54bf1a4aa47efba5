package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/api"
)

// steeringCollector has series only for listeners that steer.
type steeringCollector struct {
	status                                 func() api.Status
	spread, admissible, refused            *prometheus.Desc
	up, capacity, load, utilization, price *prometheus.Desc
	latency, weight, allotment, sent       *prometheus.Desc
}

func newSteeringCollector(n *Node) *steeringCollector {
	backend := func(name, help string) *prometheus.Desc { return desc(name, help, "listener", "backend") }
	return &steeringCollector{
		status:      n.Status,
		spread:      desc("steering_spread_seconds", "Marginal cost of this node's most expensive route in use, less that of its cheapest route. 0 at the optimum.", "listener"),
		admissible:  desc("steering_admissible_rate", "Requests per second that the healthy backends can take from all nodes.", "listener"),
		refused:     desc("steering_refused_total", "Admitted requests for which no backend had room.", "listener"),
		up:          backend("steering_backend_up", "1 if this node can use the backend."),
		capacity:    backend("steering_backend_capacity_rate", "Capacity in force for the live nodes, in requests per second."),
		load:        backend("steering_backend_load_rate", "Requests per second from all live nodes."),
		utilization: backend("steering_backend_utilization_ratio", "Utilization as the backend reports it, or else load over capacity."),
		price:       backend("steering_backend_price_seconds", "Delay that one more request adds to all requests at the backend."),
		latency:     backend("steering_route_latency_seconds", "Latency from this node without load, including the penalty."),
		weight:      backend("steering_route_weight_ratio", "Fraction of this node's requests planned for the backend."),
		allotment:   backend("steering_route_allotment_rate", "Most requests per second that this node may send to the backend."),
		sent:        backend("steering_route_requests_total", "Requests that this node's proxy steered to the backend."),
	}
}

func (c *steeringCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.spread, c.admissible, c.refused, c.up, c.capacity, c.load, c.utilization, c.price, c.latency, c.weight, c.allotment, c.sent} {
		ch <- d
	}
}

func (c *steeringCollector) Collect(ch chan<- prometheus.Metric) {
	for _, l := range c.status().Steering {
		labels := []string{l.Name}
		gauge := func(d *prometheus.Desc, value float64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
		}
		gauge(c.spread, l.SpreadMillis/1000)
		gauge(c.admissible, l.Admissible)
		ch <- prometheus.MustNewConstMetric(c.refused, prometheus.CounterValue, float64(l.Refused), labels...)
		for _, b := range l.Backends {
			labels = []string{l.Name, b.Name}
			gauge(c.up, bit(b.Up))
			gauge(c.capacity, b.Capacity)
			gauge(c.load, b.Load)
			gauge(c.utilization, b.Utilization)
			gauge(c.weight, b.Weight)
			gauge(c.allotment, b.Allotment)
			if b.Up {
				gauge(c.price, b.PriceMillis/1000)
				gauge(c.latency, b.LatencyMillis/1000)
			}
			ch <- prometheus.MustNewConstMetric(c.sent, prometheus.CounterValue, float64(b.Sent), labels...)
		}
	}
}
