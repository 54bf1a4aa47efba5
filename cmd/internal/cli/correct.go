package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) correctCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	var correction api.Correction
	cmd := &cobra.Command{
		Use: "correct", Short: "Set how much of an allowance is used",
		Long: `Raise or lower the used amount of a daily or monthly allowance, for the current
period and the entire cluster. You can send the command to any node. The usage files
keep the originally reported amounts.`,
		Example: "  subak correct --tenant acme --used 1200\n  subak correct --budget api --per month --used 0",
		Args:    cobra.NoArgs,
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			done, err := c.Correct(ctx, correction)
			if err != nil {
				return err
			}
			page := newPage("corrected: %s of %s are used this %s in budget %s; it was %s", api.AmountWords(done.Used, done.Unit),
				api.AmountWords(done.Amount, done.Unit), done.Per, done.Budget, api.AmountWords(done.Before, done.Unit))
			if !done.Confirmed {
				page.line("no majority has confirmed it yet; keep this node running, and check with subak top on another")
			}
			return p.show(done, page)
		}),
	}
	cmd.Flags().StringVar(&correction.Budget, "budget", "", "budget name, if several budgets have a matching allowance")
	cmd.Flags().StringVar(&correction.Tenant, "tenant", "", "tenant name or ID (default: the allowance of the entire budget)")
	cmd.Flags().StringVar(&correction.Per, "per", "", "day or month, if both a daily and a monthly allowance exist")
	cmd.Flags().Int64Var(&correction.Used, "used", 0, "the new used amount, in requests, tokens or bytes")
	_ = cmd.MarkFlagRequired("used") // fails only for an unknown flag
	return a.withFlags(cmd)
}
