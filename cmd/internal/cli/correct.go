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
		Long: `Sets the count of the present day or month for the whole cluster, up or down.
Ask any node. The usage files keep what was reported.`,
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
	cmd.Flags().StringVar(&correction.Budget, "budget", "", "the budget, if several have such an allowance")
	cmd.Flags().StringVar(&correction.Tenant, "tenant", "", "the tenant's name or ID; without it, the budget's own allowance")
	cmd.Flags().StringVar(&correction.Per, "per", "", "day or month, if there are both")
	cmd.Flags().Int64Var(&correction.Used, "used", 0, "the right count, in requests, tokens or bytes")
	_ = cmd.MarkFlagRequired("used") // fails only for an unknown flag
	return a.withFlags(cmd)
}
