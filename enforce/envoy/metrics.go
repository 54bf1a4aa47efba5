package envoy

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce"
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("budget_envoy_"+name, help, append([]string{"service"}, labels...), nil)
}

type collector struct {
	services                                                      func() []*Service
	calls, decisions, refusals, unknown, ignored, peeks, failures *prometheus.Desc
}

// NewCollector returns a collector for the metrics of a process's current services. The number of
// series is bounded by the configuration: services, classes and reasons.
func NewCollector(services func() []*Service) prometheus.Collector {
	return &collector{
		services: services,
		calls: desc("calls_total", "Rate limit calls answered: admitted, refused, or shadowed (refused in shadow mode, so answered OK).",
			"outcome"),
		decisions: desc("decisions_total", "Descriptors decided, by reason; in shadow mode refusals pass.",
			"budget", "class", "reason"),
		refusals: desc("refusals_total", "Descriptors refused, by the limit that refused them; in shadow mode they pass. A cause appears with its first refusal.",
			"budget", "class", "cause"),
		unknown: desc("unknown_total", "Descriptors with an unlisted domain or no matching rule, and calls without descriptors.",
			"what"),
		ignored: desc("ignored_total", "Descriptor fields that were ignored: limit overrides and negative hits.",
			"what"),
		peeks:    desc("peeks_total", "Descriptors with zero hits, which are checked but not charged."),
		failures: desc("failures_total", "Calls that could not be decoded or decided: malformed or too large, too many descriptors (refused), a panic.", "kind"),
	}
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.calls, c.decisions, c.refusals, c.unknown, c.ignored, c.peeks, c.failures} {
		ch <- d
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for _, s := range c.services() {
		count := func(d *prometheus.Desc, v int64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), append([]string{s.cfg.Name}, labels...)...)
		}
		t := s.counters
		count(c.calls, t.admitted.Load(), "admitted")
		count(c.calls, t.refused.Load(), "refused")
		count(c.calls, t.shadowed.Load(), "shadowed")
		count(c.unknown, t.unknownDomain.Load(), "domain")
		count(c.unknown, t.unknownDescriptor.Load(), "descriptor")
		count(c.unknown, t.bare.Load(), "bare")
		count(c.ignored, t.limits.Load(), "limit")
		count(c.ignored, t.negative.Load(), "negative-hits")
		count(c.peeks, t.peeks.Load())
		count(c.failures, t.malformed.Load(), "malformed")
		count(c.failures, t.oversized.Load(), "oversized")
		count(c.failures, t.panics.Load(), "panic")
		for _, cl := range s.classes {
			for r := range enforce.Reason(enforce.Reasons) {
				count(c.decisions, cl.counts.OfReason(uint8(r)), cl.budget, cl.name, r.String())
			}
			cl.counts.Refusals(func(cause string, n int64) { count(c.refusals, n, cl.budget, cl.name, cause) })
		}
	}
}
