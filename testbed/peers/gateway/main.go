// Command gateway compares the latency and CPU time that Subak and LiteLLM's proxy add to a
// language model call. Both check a key, route by model, count tokens against a limit and price
// them, in front of one simulated provider on loopback. Batches through the two gateways and of
// direct calls alternate, as package measure describes. Subak also isolates teams.
//
// Usage: gateway SUBAK LITELLM. Exit codes: 0 if every expectation is met, 1 if one fails, 2 if nothing
// was measured.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	// A round has this many batches, and a batch this many calls.
	rounds, batches, calls = 5, 2, 20
	// maxPercent is the maximum overhead of Subak, in percent of LiteLLM's.
	maxPercent = 10
)

// Indexes of the compared sides: Subak, LiteLLM, and no gateway.
const (
	ours = iota
	theirs
	direct
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: gateway SUBAK LITELLM, the paths of the two programs")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	expectations, err := compare(ctx, os.Args[1], os.Args[2])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "gateway:", err)
		os.Exit(2)
	}
	if !report.Conclude(os.Stdout, "gateway", expectations) {
		os.Exit(1)
	}
}

func compare(ctx context.Context, subak, litellm string) (expectations []report.Claim, err error) {
	var s harness
	defer s.close()
	if err := s.open(ctx, subak, litellm); err != nil {
		return nil, err
	}
	table := report.Table{{"", "Subak", "LiteLLM"}}
	for _, kind := range []string{"plain", "streamed"} {
		c := measure.Case{ID: kind, Batches: batches}
		for i := range s.targets {
			batch := func(ctx context.Context) (measure.Reading, error) {
				return s.targets[i].batch(ctx, calls, kind == "streamed")
			}
			if _, err := batch(ctx); err != nil { // to warm up
				return nil, err
			}
			c.Sides = append(c.Sides, measure.Side{Name: s.targets[i].name, Batch: batch})
		}
		f, err := c.Run(ctx, rounds, nil)
		if err != nil {
			return nil, err
		}
		check := func(what string, of func(round [][measure.Metrics]float64, side int) float64) {
			var a, b, percent []float64
			for _, round := range f {
				a, b = append(a, of(round, ours)), append(b, of(round, theirs))
				percent = append(percent, 100*of(round, ours)/of(round, theirs))
			}
			table.Add(what, fmt.Sprintf("%.2f ms", measure.Median(a)/1e6), fmt.Sprintf("%.2f ms", measure.Median(b)/1e6))
			expectations = append(expectations, report.AtMost(what+", % of LiteLLM's", measure.Median(percent), maxPercent))
		}
		check("added latency, "+kind, func(r [][measure.Metrics]float64, side int) float64 {
			return r[side][measure.Mid] - r[direct][measure.Mid]
		})
		check("CPU for a call, "+kind, func(r [][measure.Metrics]float64, side int) float64 { return r[side][measure.CPU] })
	}
	fmt.Println(table.Text("  ", 0))
	return expectations, s.checkBill(ctx)
}
