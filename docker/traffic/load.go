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
	totals := &totals{past: map[string]load.Cell{}}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() { cancel(serve(ctx, map[string]http.Handler{controlPort: metrics(totals.collect)})) })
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
	mu      sync.Mutex           // guards all below
	past    map[string]load.Cell // by stream: the sum of the cycles before
	current *load.Generator      // nil between cycles
}

var (
	offeredDesc = prometheus.NewDesc("traffic_offered_total", "Requests that came due.", []string{"pop", "class"}, nil)
	answersDesc = prometheus.NewDesc("traffic_answers_total", "What became of them: admitted (2xx), refused (429) or failed.", []string{"pop", "class", "outcome"}, nil)
	latencyDesc = prometheus.NewDesc("traffic_latency_seconds", "From when a request was due to the end of its answer, slowest phase of the cycle so far.",
		[]string{"pop", "class", "outcome", "quantile"}, nil)
)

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
		t.past[s.Name] = t.sum(s)
	}
}

// sum counts one stream over all phases and cycles.
func (t *totals) sum(s load.StreamReport) load.Cell {
	s.Cells = append(s.Cells, t.past[s.Name])
	return (&load.Report{Streams: []load.StreamReport{s}}).Total()
}

func (t *totals) collect(ch chan<- prometheus.Metric) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return // between cycles, for less time than one request takes
	}
	for _, s := range t.current.Report().Streams {
		pop, class, _ := strings.Cut(s.Name, "/")
		c := t.sum(s)
		ch <- prometheus.MustNewConstMetric(offeredDesc, prometheus.CounterValue, float64(c.Offered), pop, class)
		for outcome, n := range map[string]uint64{"admitted": c.Admitted, "refused": c.Refused, "failed": c.Failed()} {
			ch <- prometheus.MustNewConstMetric(answersDesc, prometheus.CounterValue, float64(n), pop, class, outcome)
		}
		collectLatency(ch, &s, pop, class)
	}
}

func collectLatency(ch chan<- prometheus.Metric, s *load.StreamReport, pop, class string) {
	var p50, p99 [2]time.Duration
	for i := range s.Cells {
		for o, l := range [2]load.Latency{s.Cells[i].AdmittedLatency, s.Cells[i].RefusedLatency} {
			p50[o], p99[o] = max(p50[o], l.P50), max(p99[o], l.P99)
		}
	}
	for o, outcome := range [2]string{"admitted", "refused"} {
		ch <- prometheus.MustNewConstMetric(latencyDesc, prometheus.GaugeValue, p50[o].Seconds(), pop, class, outcome, "0.5")
		ch <- prometheus.MustNewConstMetric(latencyDesc, prometheus.GaugeValue, p99[o].Seconds(), pop, class, outcome, "0.99")
	}
}
