package main

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/sim/origin"
)

// logMax is how many arrivals the origin records, at 24 bytes each: an hour and a half at 800/s.
// Later arrivals are counted but not checked, and the verdict reports that.
const logMax = 1 << 22

func originConfig(s *cluster) origin.Config {
	return origin.Config{Classes: s.classes, LogMax: logMax}
}

func originClient() *origin.Client { return &origin.Client{Address: at("origin", controlPort)} }

func serveOrigin(ctx context.Context, s *cluster) error {
	o, err := origin.New(originConfig(s))
	if err != nil {
		return err
	}
	control := metrics(func(ch chan<- prometheus.Metric) { collectArrivals(ch, o.Report()) })
	control.Handle("/", o.Control())
	return serve(ctx, map[string]http.Handler{edgePort: o, controlPort: control})
}

func resetOrigin(ctx context.Context, s *cluster) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return originClient().Reset(ctx, originConfig(s))
}

var arrivalsTotal = prometheus.NewDesc("traffic_arrivals_total", "Requests that reached the origin.", []string{"class"}, nil)

// collectArrivals exports the origin's counters. A reset sets them to zero.
func collectArrivals(ch chan<- prometheus.Metric, r origin.Report) {
	total := make([]uint64, len(r.Classes))
	for _, p := range r.Phases {
		for k, n := range p.Arrivals {
			total[k] += n
		}
	}
	for k, n := range total {
		ch <- prometheus.MustNewConstMetric(arrivalsTotal, prometheus.CounterValue, float64(n), r.Classes[k])
	}
}
