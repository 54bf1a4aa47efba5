package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/sim/load"
)

// loadCommand holds the state of the load subcommand.
type loadCommand struct {
	seed  uint64
	cycle time.Duration // duration of one cycle of the load plan

	current atomic.Pointer[load.Generator]
}

// run repeats the cycle until ctx ends, and prints a summary after each.
func (l *loadCommand) run(ctx context.Context, s *cluster) error {
	if l.cycle < time.Second {
		return fmt.Errorf("a cycle of %s is too short; fix: --cycle 1s or more", l.cycle)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() { cancel(serve(ctx, map[string]http.Handler{controlPort: metrics(l.collect)})) })
	for seed := l.seed; ctx.Err() == nil; seed++ {
		g, err := load.New(plan(s, seed, l.cycle))
		if err != nil {
			return err
		}
		l.current.Store(g)
		_ = g.Run(ctx) // fails only when ctx ends
		fmt.Fprintln(os.Stdout, summary(g.Report()))
	}
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func summary(r load.Report) string {
	var b strings.Builder
	for p, name := range r.Phases {
		c := r.Sum(0, len(r.Streams), p)
		fmt.Fprintf(&b, "%s: offered %d, admitted %d, refused %d, failed %d; ", name, c.Offered, c.Admitted, c.Refused, c.Failed())
	}
	return strings.TrimSuffix(b.String(), "; ")
}

var latencyDesc = prometheus.NewDesc("traffic_latency_seconds", "From when a request was due to the end of its answer, slowest phase of the cycle so far.",
	[]string{"pop", "class", "outcome", "quantile"}, nil)

// collect exports the latencies of the current cycle.
func (l *loadCommand) collect(ch chan<- prometheus.Metric) {
	if g := l.current.Load(); g != nil {
		for _, s := range g.Report().Streams {
			collectLatency(ch, &s)
		}
	}
}

func collectLatency(ch chan<- prometheus.Metric, s *load.StreamReport) {
	pop, class, _ := strings.Cut(s.Name, "/")
	var p50, p99 [2]time.Duration
	for i := range s.Cells {
		for o, l := range [2]load.Latency{s.Cells[i].AdmittedLatency, s.Cells[i].RefusedLatency} {
			p50[o] = max(p50[o], l.P50)
			p99[o] = max(p99[o], l.P99)
		}
	}
	for o, outcome := range [2]string{"admitted", "refused"} {
		ch <- prometheus.MustNewConstMetric(latencyDesc, prometheus.GaugeValue, p50[o].Seconds(), pop, class, outcome, "0.5")
		ch <- prometheus.MustNewConstMetric(latencyDesc, prometheus.GaugeValue, p99[o].Seconds(), pop, class, outcome, "0.99")
	}
}
