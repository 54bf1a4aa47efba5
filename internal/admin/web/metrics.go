package web

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the admin server's own metrics. Their label values come from fixed sets.
type metrics struct {
	streams        prometheus.Gauge
	streamsClosed  *prometheus.CounterVec // by reason: slow, limit
	refused        *prometheus.CounterVec // by reason: host, origin, token, read-only, keys-only, connections
	budgetsDropped prometheus.Counter
}

func newMetrics() metrics {
	return metrics{
		streams: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "budget_admin_streams",
			Help: "Open event streams of the admin API, such as those of dashboards.",
		}),
		streamsClosed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "budget_admin_streams_dropped_total",
			Help: "Event streams closed because they did not keep up (slow) or refused because too many were open (limit).",
		}, []string{"reason"}),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "budget_admin_refused_total",
			Help: "Admin requests refused, by the check that failed. The reason connections counts idle connections that were closed at the connection limit.",
		}, []string{"reason"}),
		budgetsDropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "budget_admin_history_dropped_total",
			Help: "Always 0: the dashboard's history keeps every budget.",
		}),
	}
}

// register adds the metrics to r, which may be nil.
func (m *metrics) register(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	return errors.Join(r.Register(m.streams), r.Register(m.streamsClosed), r.Register(m.refused), r.Register(m.budgetsDropped))
}
