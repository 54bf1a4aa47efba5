package cli

import (
	"fmt"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/audit"
)

// auditResult is the output of subak audit.
type auditResult struct {
	*audit.Report
	Baselines []audit.TextbookResult `json:"baselines"`
	Surveys   []audit.Survey         `json:"surveys"`
}

func (p *program) auditCommand() *cobra.Command {
	var policy string
	var quiet bool
	var o audit.Options
	cmd := &cobra.Command{
		Use:   "audit [FILE...]",
		Short: "Measure how much a client can gain by gaming a configuration",
		Long: `Simulate ten strategies with which a client might get more than its share, against
each class and key limit. Print what the client gets with and without each strategy
(the ratio is the gain), and the setting that removes the gain. The exit code is 1 if
a gain exceeds --max-gain. The command does not contact a cluster.`,
		Example: `  subak audit --config subak.yaml
  subak audit --config subak.yaml --max-gain 1.25 --json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if policy != "" {
				p.configs = append(p.configs, policy)
			}
			return p.needsFiles(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.MaxGain < 1 || math.IsNaN(o.MaxGain) || math.IsInf(o.MaxGain, 0) {
				return &failure{exitUsage, fmt.Errorf("--max-gain %v is not a factor of 1 or more", o.MaxGain), "write 1.1 to allow a gain of 10%"}
			}
			cfg, err := config.LoadShared(p.files(args), p.env, nil)
			if err != nil {
				return err
			}
			var stop func()
			o.Progress, stop = p.progress("strategies", quiet)
			report, err := audit.Run(cmd.Context(), cfg, o)
			stop()
			if err != nil {
				return err
			}
			r := auditResult{report, audit.RunTextbook(o.Seed), audit.RunSurveys(o.Seed)}
			return failUnless(p.show(r, r.page()), r.Over == 0)
		},
	}
	p.withConfig(cmd)
	cmd.Flags().StringVar(&policy, "policy", "", "the same as --config")
	hideInShortHelp(cmd, "policy")
	cmd.Flags().BoolVar(&quiet, "quiet", false, "do not show progress")
	cmd.Flags().Uint64Var(&o.Seed, "seed", 1, "seed of the simulated traffic")
	cmd.Flags().Float64Var(&o.MaxGain, "max-gain", 1.1, "maximum gain that passes the audit")
	return p.withJSON(cmd)
}

func (r auditResult) page() *page {
	page := &page{}
	var rows [][]string
	for _, b := range r.Baselines {
		rows = append(rows, []string{b.Scheme, b.Strategy, number(b.Without), number(b.With), b.Measure, fmt.Sprintf("%.2f", b.Gain)})
	}
	page.line("Textbook schemes, for comparison")
	page.table("  ", []string{"SCHEME", "STRATEGY", "WITHOUT", "WITH", "MEASURE", "GAIN"}, rows)
	for _, s := range r.Surveys {
		page.line("  %s: a false cost pays in %d of %d random cases, with %d tries each.", s.Scheme, s.Profitable, s.Cases, s.Lies)
	}
	for _, c := range slices.Concat(r.Classes, r.KeyLimits) {
		rows = nil
		for _, l := range c.Lines {
			verdict, setting := "ok", ""
			if l.GainAfter != nil {
				verdict, setting = "OVER", fmt.Sprintf("%s (gain then %.2f)", l.Setting, *l.GainAfter)
			} else if l.Over {
				verdict, setting = "OVER", "none found"
			}
			rows = append(rows, []string{l.Strategy, rate(l.Without, c.Unit), rate(l.With, c.Unit), fmt.Sprintf("%.2f", l.Gain), verdict, setting})
		}
		if c.Budget == "" {
			page.line("\nKey limit %s", c.Class)
		} else {
			page.line("\nBudget %s, class %s", c.Budget, c.Class)
		}
		page.table("  ", []string{"STRATEGY", "WITHOUT", "WITH", "GAIN", "RESULT", "SETTING AGAINST IT"}, rows)
		page.lines("  ", c.Notes)
	}
	page.line("")
	page.lines("Not audited: ", r.Skipped)
	if r.Over > 0 {
		page.line("Failed: %s above %v.", count(r.Over, "gain is", "gains are"), r.MaxGain)
	} else {
		page.line("Passed: no gain is above %v.", r.MaxGain)
	}
	return page
}
