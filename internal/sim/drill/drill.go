// Package drill implements subak drill, which runs a configuration through floods and faults, and
// judges the result at an origin that enforces nothing.
//
// # Model
//
// A [Plan] has the file's cluster-wide settings, reduced to a size that runs in minutes. Its nodes get
// a new file, which has none of the original's addresses, backends, secrets or directories, and one
// reverse proxy. Each [Phase] starts a new cluster, so that its result does not depend on other phases.
// Requests flow from [lead] before the phase's fault until [recovery] after it.
//
// The nodes are complete (package node), and run in virtual time on a network in memory. Time advances
// only while all of them wait, so the speed of the machine does not affect a result. The seed fixes the
// requests, but not the order of goroutines or the nodes' random numbers, so figures vary slightly.
//
// Packages bound and central provide the bound and the central limiter. Neither shares code with the nodes.
//
// # Files
//
//	plan.go                  reduces a configuration, and writes the nodes' files
//	budget.go, keylimit.go   the requests, the bound and the central limiter of each kind of limit
//	phase.go                 the phases and their faults
//	traffic.go               draws and sends the requests
//	virtual.go               the cluster in virtual time
//	judge.go, findings.go    the result of a phase, and what the results mean for the operator
//	document.go              tables and charts
package drill

import (
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/subak-io/subak/internal/sim"
)

// workersMax bounds the memory, since each worker runs a cluster.
const workersMax = 4

// Report is the result of a drill.
type Report struct {
	// OK is false if a limit was exceeded, or a first class got less than its guarantee.
	OK           bool     `json:"ok"`
	Nodes        []string `json:"nodes"`
	RoundTripMS  int64    `json:"longest_round_trip_ms"`
	FaultSeconds float64  `json:"fault_seconds"`
	// Notes say where the drill differs from the file.
	Notes    []string      `json:"notes"`
	Phases   []Phase       `json:"phases"`
	Limits   []LimitReport `json:"limits"`
	Findings []Finding     `json:"findings"`
}

// LimitReport has the results of one budget or key limit, in the order of the phases.
type LimitReport struct {
	Kind    string   `json:"kind"` // "budget" or "key limit"
	Name    string   `json:"name"`
	Limit   string   `json:"limit"`
	Unit    string   `json:"unit"`
	Results []Result `json:"results"`
}

// Run runs all phases in virtual time. progress may be nil.
func (p *Plan) Run(ctx context.Context, progress func(done, all int)) (*Report, error) {
	results := make([][]Result, len(p.Phases))
	if progress != nil {
		progress(0, len(p.Phases))
	}
	err := sim.Parallel(ctx, min(runtime.GOMAXPROCS(0), workersMax), len(p.Phases), progress, func(i int) (err error) {
		if results[i], err = p.runVirtual(ctx, &p.Phases[i]); err != nil {
			return fmt.Errorf("phase %s: %w", p.Phases[i].Name, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return p.report(results), nil
}

// report arranges the results, which are by phase and limit.
func (p *Plan) report(results [][]Result) *Report {
	r := &Report{OK: true, Nodes: p.Names(), RoundTripMS: p.roundTrip.Milliseconds(), FaultSeconds: p.length.Seconds(), Notes: p.Notes, Phases: p.Phases, Findings: []Finding{}}
	for i, l := range p.limits {
		one := l.describe()
		for _, phase := range results {
			one.Results = append(one.Results, phase[i])
		}
		r.OK = r.OK && !slices.ContainsFunc(one.Results, Result.broken)
		r.Limits, r.Findings = append(r.Limits, one), append(r.Findings, p.findings(l, one)...)
	}
	return r
}
