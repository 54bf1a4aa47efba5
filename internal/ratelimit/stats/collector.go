package stats

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

const help = "As in envoyproxy/ratelimit."

// Collector returns the counters for Prometheus. A nil mapper means the default one.
func (s *Stats) Collector(m *Mapper) prometheus.Collector {
	if m == nil {
		m = defaultMapper(false)
	}
	return &collector{stats: s, mapper: m, destinations: map[*atomic.Uint64]destination{}, series: map[string]*prometheus.Desc{}}
}

type collector struct {
	stats  *Stats
	mapper *Mapper

	mu           sync.Mutex
	destinations map[*atomic.Uint64]destination // caches the mapping of each counter; guarded by mu
	series       map[string]*prometheus.Desc    // by name and labels; guarded by mu
}

// destination is the Prometheus series that a counter is added to. series is nil if the counter is
// dropped.
type destination struct {
	series *prometheus.Desc
	scale  float64
}

// Describe sends nothing, because the metric names are known only once the counters are used.
func (*collector) Describe(chan<- *prometheus.Desc) {}

func (c *collector) Collect(out chan<- prometheus.Metric) {
	timer, timed := c.mapper.find(timerName, "observer", "timer")
	for series, sum := range c.sums(timer.name) {
		out <- prometheus.MustNewConstMetric(series, prometheus.CounterValue, sum)
	}
	if timed && c.stats.calls.Load() > 0 {
		out <- c.histogram(timer)
	}
}

// sums returns the value of each Prometheus series. The argument taken is the name of the response
// time histogram. Counters that map to that name are skipped, because a duplicate name would fail
// the scrape.
func (c *collector) sums(taken string) map[*prometheus.Desc]float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := make(map[*prometheus.Desc]float64, len(c.series))
	c.stats.each(func(n counter) {
		p, known := c.destinations[n.value]
		if !known {
			if t, kept := c.mapper.find(n.name(), "counter"); kept && t.name != taken {
				desc := prometheus.NewDesc(t.name, help, nil, t.labels)
				id := desc.String()
				if c.series[id] == nil {
					c.series[id] = desc
				}
				p = destination{c.series[id], t.scale}
			}
			c.destinations[n.value] = p
		}
		if p.series != nil {
			sums[p.series] += float64(n.value.Load()) * p.scale
		}
	})
	return sums
}

func (c *collector) histogram(t target) prometheus.Metric {
	var count uint64
	var sum float64
	buckets := make(map[float64]uint64, len(t.buckets))
	for _, bound := range t.buckets {
		buckets[bound] = 0
	}
	for millis := range c.stats.took {
		n, value := c.stats.took[millis].Load(), float64(millis)*t.scale
		if n == 0 {
			continue
		}
		count, sum = count+n, sum+float64(n)*value
		for bound := range buckets {
			if value <= bound {
				buckets[bound] += n
			}
		}
	}
	return prometheus.MustNewConstHistogram(prometheus.NewDesc(t.name, help, nil, t.labels), count, sum, buckets)
}
