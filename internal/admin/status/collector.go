package status

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/base/promseries"
)

// A Family is one metric: its description, and how to read its series from a T. A name that
// ends in _total is a counter, and any other a gauge.
type Family[T any] struct {
	about *promseries.Family
	read  func(*T, Add)
}

// Add adds one series to a scrape.
type Add func(value float64, labels ...string)

// NewFamily describes the metric budget_NAME.
func NewFamily[T any](name, help string, read func(*T, Add), labels ...string) Family[T] {
	return Family[T]{promseries.NewFamily(name, help, labels...), read}
}

// Each returns a constructor of metric families. The function all enumerates the items of type X in
// a T, with their label values, and each family has one series per item. A value of NaN omits the
// series.
func Each[T, X any](all func(*T, func(x *X, labels ...string)), labels ...string) func(name, help string, value func(*X) float64) Family[T] {
	return func(name, help string, value func(*X) float64) Family[T] {
		return NewFamily(name, help, func(t *T, add Add) {
			all(t, func(x *X, labels ...string) {
				if v := value(x); !math.IsNaN(v) {
					add(v, labels...)
				}
			})
		}, labels...)
	}
}

// Collector reads one T for each scrape. If Read returns nil, the scrape has no series.
type Collector[T any] struct {
	Read     func() *T
	Families []Family[T]
}

// Describe implements prometheus.Collector.
func (c *Collector[T]) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range c.Families {
		ch <- f.about.Desc
	}
}

// Collect implements prometheus.Collector.
func (c *Collector[T]) Collect(ch chan<- prometheus.Metric) {
	t := c.Read()
	if t == nil {
		return
	}
	scrape := promseries.To(ch)
	for _, f := range c.Families {
		f.read(t, func(value float64, labels ...string) { scrape.Add(f.about, value, labels...) })
	}
}

// valueIf returns value if ok, and otherwise NaN, which makes [Each] omit the series.
func valueIf(ok bool, value float64) float64 {
	if ok {
		return value
	}
	return math.NaN()
}

func bit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
