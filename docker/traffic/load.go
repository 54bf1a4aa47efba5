package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/subak-io/subak/internal/sim/load"
)

// loading is the load command.
type loading struct {
	seed  uint64
	cycle time.Duration // of the plan
}

// run repeats the cycle until ctx ends, and prints a summary after each.
func (l *loading) run(ctx context.Context, s *scene) error {
	if l.cycle < time.Second {
		return fmt.Errorf("a cycle of %s is too short; fix: --cycle 1s or more", l.cycle)
	}
	totals := newTotals()
	registry := prometheus.NewRegistry()
	if err := registry.Register(totals); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() {
		mux := http.NewServeMux()
		mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
		if err := serve(ctx, map[string]http.Handler{controlPort: mux}); err != nil {
			cancel(err)
		}
	})
	for seed := l.seed; ctx.Err() == nil; seed++ {
		g, err := load.New(plan(s, seed, l.cycle))
		if err != nil {
			return err
		}
		totals.begin(g)
		_ = g.Run(ctx) // its only error is that of ctx
		totals.end(g)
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

// totals exports counts over all cycles and latencies of the current one.
type totals struct {
	offered, answers, latency *prometheus.Desc

	mu      sync.Mutex                   // guards all below
	past    map[string]map[string]uint64 // stream, outcome: of the cycles before
	current *load.Generator              // nil between cycles
}

func newTotals() *totals {
	return &totals{
		past:    map[string]map[string]uint64{},
		offered: prometheus.NewDesc("traffic_offered_total", "Requests that came due.", []string{"pop", "class"}, nil),
		answers: prometheus.NewDesc("traffic_answers_total", "What became of them: admitted (2xx), refused (429) or failed.", []string{"pop", "class", "outcome"}, nil),
		latency: prometheus.NewDesc("traffic_latency_seconds", "From when a request was due to the end of its answer, slowest phase of the cycle so far.",
			[]string{"pop", "class", "outcome", "quantile"}, nil),
	}
}

func (t *totals) begin(g *load.Generator) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = g
}

func (t *totals) end(g *load.Generator) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = nil
	for _, s := range g.Report().Streams {
		counts := outcomes(&s)
		for outcome, n := range t.past[s.Name] {
			counts[outcome] += n
		}
		t.past[s.Name] = counts
	}
}

// outcomes counts one stream over all phases.
func outcomes(s *load.StreamReport) map[string]uint64 {
	c := (&load.Report{Streams: []load.StreamReport{*s}}).Total()
	return map[string]uint64{"offered": c.Offered, "admitted": c.Admitted, "refused": c.Refused, "failed": c.Failed()}
}

func (t *totals) Describe(ch chan<- *prometheus.Desc) {
	ch <- t.offered
	ch <- t.answers
	ch <- t.latency
}

func (t *totals) Collect(ch chan<- prometheus.Metric) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return // between cycles, for less time than one request takes
	}
	for _, s := range t.current.Report().Streams {
		pop, class, _ := strings.Cut(s.Name, "/")
		now, past := outcomes(&s), t.past[s.Name]
		ch <- prometheus.MustNewConstMetric(t.offered, prometheus.CounterValue, float64(now["offered"]+past["offered"]), pop, class)
		for _, outcome := range []string{"admitted", "refused", "failed"} {
			ch <- prometheus.MustNewConstMetric(t.answers, prometheus.CounterValue, float64(now[outcome]+past[outcome]), pop, class, outcome)
		}
		t.collectLatency(ch, &s, pop, class)
	}
}

func (t *totals) collectLatency(ch chan<- prometheus.Metric, s *load.StreamReport, pop, class string) {
	var p50, p99 [2]time.Duration
	for i := range s.Cells {
		for o, l := range [2]load.Latency{s.Cells[i].AdmittedLatency, s.Cells[i].RefusedLatency} {
			p50[o], p99[o] = max(p50[o], l.P50), max(p99[o], l.P99)
		}
	}
	for o, outcome := range [2]string{"admitted", "refused"} {
		ch <- prometheus.MustNewConstMetric(t.latency, prometheus.GaugeValue, p50[o].Seconds(), pop, class, outcome, "0.5")
		ch <- prometheus.MustNewConstMetric(t.latency, prometheus.GaugeValue, p99[o].Seconds(), pop, class, outcome, "0.99")
	}
}
