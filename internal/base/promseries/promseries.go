// Package promseries emits Prometheus series with less memory than prometheus.NewConstMetric.
//
// The registry holds an entire scrape in memory, and each budget has about thirty series with the
// same few labels. Series from this package share their label pairs, which halves the memory. A
// [Scrape] is not safe for concurrent use.
package promseries

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Family describes the series of one name.
type Family struct {
	Desc    *prometheus.Desc
	labels  []string
	counter bool
}

// NewFamily describes the metric budget_NAME. It is a counter if the name ends in _total, and
// otherwise a gauge.
func NewFamily(name, help string, labels ...string) *Family {
	return &Family{prometheus.NewDesc("budget_"+name, help, labels, nil), labels, strings.HasSuffix(name, "_total")}
}

// Scrape is one call of a collector's Collect.
type Scrape struct {
	to    chan<- prometheus.Metric
	pairs map[label]*dto.LabelPair
}

type label struct{ name, value string }

// To begins a scrape.
func To(ch chan<- prometheus.Metric) *Scrape { return &Scrape{ch, map[label]*dto.LabelPair{}} }

// Add sends one series. It needs a value for each label of the family, in their order.
func (s *Scrape) Add(f *Family, value float64, labels ...string) {
	m := &metric{f, make([]*dto.LabelPair, len(f.labels)), value}
	for i, name := range f.labels {
		l := label{name, labels[i]}
		if s.pairs[l] == nil {
			s.pairs[l] = &dto.LabelPair{Name: &f.labels[i], Value: new(l.value)}
		}
		m.labels[i] = s.pairs[l]
	}
	s.to <- m
}

type metric struct {
	family *Family
	labels []*dto.LabelPair // the registry sorts them
	value  float64
}

func (m *metric) Desc() *prometheus.Desc { return m.family.Desc }

func (m *metric) Write(out *dto.Metric) error {
	out.Label = m.labels
	if m.family.counter {
		out.Counter = &dto.Counter{Value: &m.value}
	} else {
		out.Gauge = &dto.Gauge{Value: &m.value}
	}
	return nil
}
