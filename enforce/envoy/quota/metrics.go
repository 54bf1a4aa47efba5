package quota

import "github.com/prometheus/client_golang/prometheus"

type collector struct {
	services                                                              func() []*Service
	streams, proxies, buckets, outstanding                                *prometheus.Desc
	reports, refused, unknown, assignments, late, postponed, resumed, cut *prometheus.Desc
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("budget_quota_"+name, help, append([]string{"service"}, labels...), nil)
}

// NewCollector returns a collector for the metrics of a process's current quota services. The
// number of series is bounded by the configuration: labels are services and classes, never bucket
// ids.
func NewCollector(services func() []*Service) prometheus.Collector {
	return &collector{
		services:    services,
		streams:     desc("streams", "Data planes connected."),
		proxies:     desc("proxies", "nginx and HAProxy instances that poll for quotas."),
		buckets:     desc("buckets", "Buckets that data planes report."),
		outstanding: desc("held_rate", "Units per second that data planes may be spending by their assignments.", "budget", "class"),
		reports:     desc("reports_total", "Bucket usage reports received."),
		refused:     desc("refused_total", "Streams and reports refused: too many, or a bucket id too large."),
		unknown:     desc("unknown_total", "Buckets with an unlisted domain or no matching rule."),
		assignments: desc("assignments_total", "Assignments sent: a smaller bucket, a larger one, the same renewed, a refusal of everything, or an order to abandon the bucket.", "kind"),
		late:        desc("late_total", "Batches of assignments that could not be sent in time and were planned again."),
		resumed:     desc("resumed_total", "Assignments that an Envoy kept over a lost stream or a restart of this node."),
		cut:         desc("cut_reports_total", "Usage reports that were capped because they claimed more admitted units than the Envoy or proxy could have spent."),
		postponed:   desc("postponed_total", "Plans postponed because the share changed meanwhile."),
	}
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.streams, c.proxies, c.buckets, c.outstanding, c.reports, c.refused, c.unknown, c.assignments, c.late, c.postponed, c.resumed, c.cut} {
		ch <- d
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for _, s := range c.services() {
		s.collect(c, ch)
	}
}

func (s *Service) collect(c *collector, ch chan<- prometheus.Metric) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.planner
	put := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, kind, v, append([]string{p.cfg.Name}, labels...)...)
	}
	put(c.streams, prometheus.GaugeValue, float64(len(p.streams)))
	put(c.proxies, prometheus.GaugeValue, float64(len(p.proxies)))
	put(c.buckets, prometheus.GaugeValue, float64(p.buckets))
	now := s.deps.Now()
	for _, x := range p.pools {
		put(c.outstanding, prometheus.GaugeValue, float64(x.outstanding(now))/float64(unit), x.budget, x.name)
	}
	for d, n := range map[*prometheus.Desc]uint64{
		c.reports: p.counters.reports, c.refused: p.counters.refused, c.unknown: p.counters.unknown, c.late: p.counters.late, c.postponed: p.counters.postponed, c.resumed: p.counters.resumed,
		c.cut: p.counters.cut,
	} {
		put(d, prometheus.CounterValue, float64(n))
	}
	for kind, n := range map[string]uint64{
		"smaller": p.counters.shrinks, "larger": p.counters.growths, "renewed": p.counters.renewed, "refusal": p.counters.denied, "abandon": p.counters.abandoned,
	} {
		put(c.assignments, prometheus.CounterValue, float64(n), kind)
	}
}
