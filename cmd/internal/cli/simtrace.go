package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/sim/evaluation"
)

// warn prints warnings about the input to standard error. --quiet does not suppress them, because
// they affect the results.
func (p *program) warn(warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(p.err, "warning:", w)
	}
}

// findBudget resolves --config and --budget. Afterwards s.budget is the path of the configuration
// file and s.budgetName is the budget's name.
func (s *simRun) findBudget() error {
	files := s.configs
	if s.trace != "" && s.budget == "" {
		files = s.files(nil)
	}
	switch len(files) {
	case 0:
	case 1:
		s.budget, s.budgetName = files[0], cmp.Or(s.budgetName, s.budget)
	default:
		return simUsageError("--config: give the one file that has the nodes and budgets")
	}
	return nil
}

func (s *simRun) readBudget(name string) (*evaluation.WhatIfBudget, error) {
	text, err := textfile.ReadFile(name, yamlfile.MaxBytes)
	if err != nil {
		return nil, err
	}
	b, err := evaluation.ReadBudget(name, text, s.budgetName)
	if err == nil {
		s.warn(b.Warnings()...)
	}
	return b, err
}

func (s *simRun) readTrace(names evaluation.Names) (*evaluation.Recorded, error) {
	mark, ok := map[string]byte{"": 0, "point": '.', "comma": ','}[s.decimal]
	if !ok {
		return nil, simUsageError("--decimal %s: write point or comma", s.decimal)
	}
	f, err := os.Open(s.trace)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	trace, err := evaluation.ReadCSV(f, names, mark)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.trace, err)
	}
	if trace.Cycles() <= evaluation.WarmupCycles {
		return nil, fmt.Errorf("%s: it has only %s; fix: give at least 3, because the first two are not counted", s.trace, count(trace.Cycles(), "time step", "time steps"))
	}
	for _, note := range trace.Notes {
		s.warn(s.trace + ": " + note)
	}
	if trace.Missing > 0 && !s.quiet {
		fmt.Fprintf(s.err, "%s: %d of %d cells have no row and count as no demand\n", s.trace, trace.Missing, trace.Missing+int64(trace.Rows()))
	}
	return trace, nil
}

// traceCases loads the user's trace and returns its cases: one with the configured budget, and one
// with the what-if changes if there are any.
func (s *simRun) traceCases() (cases []evaluation.Case, err error) {
	s.traceBudget, err = s.readBudget(s.budget)
	if err == nil && s.against != "" {
		s.change.Against, err = s.readBudget(s.against)
	}
	if err != nil {
		return nil, err
	}
	trace, err := s.readTrace(s.traceBudget.Names())
	if err != nil {
		return nil, err
	}
	if cases, err = evaluation.WhatIfCases(trace, s.traceBudget, &s.change); err != nil {
		return nil, err
	}
	if w := yamlfile.NumberWarning(s.change.Limit); w != "" {
		s.warn("--set-limit: " + w)
	}
	return cases, nil
}

// summarize prints how much of each class's demand in a trace is served by a fixed split of the
// limit among the nodes, by Subak, and by Subak with the what-if changes.
func (s *simRun) summarize(ctx context.Context, plan *evaluation.Plan) (err error) {
	if plan.Methods, err = evaluation.Find([]string{"static", evaluation.Configured}); err != nil {
		return err
	}
	plan.Lags = []int{1}
	var stop func()
	plan.Progress, stop = s.progress("runs", s.quiet)
	outcomes, err := evaluation.Run(ctx, plan)
	stop()
	if err != nil {
		return err
	}
	names, fixed := s.traceBudget.Names(), &outcomes[0].Results[0]
	title := fmt.Sprintf("limit %s over %s, mean of %s", s.traceBudget.Limit(), count(len(names.Nodes), "node", "nodes"), count(fixed.Cycles, "time step", "time steps"))
	header := []string{"CLASS", ">ASKED FOR", ">SERVED BY A FIXED SPLIT", ">SERVED BY SUBAK"}
	results := []*evaluation.Result{fixed, &outcomes[1].Results[0]}
	if !s.change.Zero() {
		title += "; what if: " + s.change.Description()
		header, results = append(header, ">WHAT IF"), append(results, &outcomes[len(outcomes)-1].Results[0])
	}
	mean := func(t evaluation.Total) string { return rate(t.Float()/float64(fixed.Cycles), s.traceBudget.Unit()) }
	var rows [][]string
	for k, class := range names.Classes {
		row := []string{class, mean(fixed.Classes[k].Offered)}
		for _, r := range results {
			cell := "-"
			if c := &r.Classes[k]; c.Offered != (evaluation.Total{}) {
				cell = fmt.Sprintf("%s %5.1f%%", mean(c.Served), c.Percent())
			}
			row = append(row, cell)
		}
		rows = append(rows, row)
	}
	page := newPage("%s", title)
	page.table("  ", header, rows)
	page.line("Shares follow demand one time step late. Add --tables to compare all methods.")
	return page.writeTo(s.out)
}
