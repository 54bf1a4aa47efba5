package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/evaluation"
)

func (p *program) simAblateCommand() *cobra.Command {
	s := &simRun{program: p, lags: "1", limit: 100_000, topology: "cities22"}
	cmd := &cobra.Command{
		Use:   "ablate",
		Short: "Measure what each part of Subak's allocation contributes",
		Long: `Simulate the eight built-in scenarios with --lag 1, varying one feature of the allocator
at a time: the limits on lending, headroom, insurance, or the demand forecast. A second
table shows the benefit of borrowing between classes, depending on how far the
low-priority class's demand drops between floods.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			a, err := s.ablate(cmd.Context())
			if err != nil {
				return err
			}
			return s.printAs(a, a.Document())
		},
	}
	return s.withFlags(cmd)
}

func (s *simRun) ablate(ctx context.Context) (*evaluation.Ablation, error) {
	plan, _, err := s.plan([]string{"all"})
	if err != nil {
		return nil, err
	}
	plan.Methods = evaluation.Ablations()
	scenarios, err := s.runPlan(ctx, plan, "ablations")
	if err != nil {
		return nil, err
	}
	if plan.Methods, err = evaluation.Find([]string{"no-borrowing", "paper"}); err != nil {
		return nil, err
	}
	if plan.Cases, err = s.troughs(); err != nil {
		return nil, err
	}
	troughs, err := s.runPlan(ctx, plan, "troughs")
	if err != nil {
		return nil, err
	}
	scenarios.Settings.Budget = s.budgetWords()
	return evaluation.NewAblation(scenarios, troughs), nil
}

// troughs returns variants of the pulsed-flood scenario S6, with successively lower demand between
// the floods.
func (s *simRun) troughs() (cases []evaluation.Case, err error) {
	for _, percent := range []config.Percent{150, 100, 75, 50, 40, 30, 23, 15, 5, 0} {
		one, err := contention.Find("S6")
		if err != nil {
			return nil, err
		}
		one.Pulse.Low = percent * config.Whole / 100
		one.Name, one.Title = one.Pulse.Low.String(), one.Pulse.Low.String()
		cases = append(cases, evaluation.Contended(&one, s.topo, s.limit, s.cycles))
	}
	return cases, nil
}

// runPlan runs the simulations of a plan and shows their progress.
func (s *simRun) runPlan(ctx context.Context, plan *evaluation.Plan, what string) (*evaluation.Report, error) {
	var stop func()
	plan.Progress, stop = s.progress(what, s.quiet)
	rows, err := evaluation.Run(ctx, plan)
	stop()
	if err != nil {
		return nil, err
	}
	return evaluation.NewReport(plan, rows), nil
}
