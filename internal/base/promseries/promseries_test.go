package promseries

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestSeriesThatShareLabelsKeepTheirOwn(t *testing.T) {
	rate, total := NewFamily("rate", "A gauge.", "zone", "class"), NewFamily("units_total", "A counter.", "class")
	collect := prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		s := To(ch)
		s.Add(rate, 1, "a", "a")
		s.Add(rate, 2, "a", "b")
		s.Add(total, 3, "b")
	})
	const want = `
# HELP budget_rate A gauge.
# TYPE budget_rate gauge
budget_rate{class="a",zone="a"} 1
budget_rate{class="b",zone="a"} 2
# HELP budget_units_total A counter.
# TYPE budget_units_total counter
budget_units_total{class="b"} 3
`
	if err := testutil.CollectAndCompare(collect, strings.NewReader(want)); err != nil {
		t.Error(err)
	}
}
