package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) lossCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "loss", Short: "List or accept the loss of key counts, overrides and billing records",
		Long: `A node reports a loss when key counts, overrides or billing records may have no
surviving copy. The alarm "loss" stays active until the missing nodes return with their
data, the lost counts would have expired, or you accept the loss. You can send these
commands to any node.`,
		Example: "  subak loss list\n  subak loss accept key-counts-5f3a91c2",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.lossListCommand(), p.lossAcceptCommand())
	return cmd
}

func (p *program) lossListCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	return a.withFlags(&cobra.Command{
		Use: "list", Short: "Show what may have been lost, and why", Example: "  subak loss list", Args: cobra.NoArgs,
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := c.Losses(ctx)
			if err != nil {
				return err
			}
			return p.show(found, lossPage(found, "no loss is known"))
		}),
	})
}

func (p *program) lossAcceptCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	var request api.AcceptLosses
	cmd := &cobra.Command{
		Use: "accept [ID...]", Short: "Accept that the missing data will not come back",
		Long: `Clear the alarm "loss" on all nodes. Strict key limits that were waiting for the
missing counts resume without them, so their keys may exceed their limits once. A bill
with missing calls stays marked as incomplete.`,
		Example: "  subak loss accept key-counts-5f3a91c2\n  subak loss accept --all",
		Args: func(_ *cobra.Command, ids []string) error {
			request.IDs = ids
			if request.All == (len(ids) > 0) {
				return errors.New("give either the IDs that subak loss list shows, or --all")
			}
			return nil
		},
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			accepted, err := c.AcceptLosses(ctx, request)
			if err != nil {
				return err
			}
			return p.show(accepted, lossPage(accepted, "nothing was accepted: no such loss is open"))
		}),
	}
	cmd.Flags().BoolVar(&request.All, "all", false, "accept every open loss")
	return a.withFlags(cmd)
}

func lossPage(found api.Losses, none string) *page {
	if len(found.Losses) == 0 {
		return newPage("%s", none)
	}
	const moment = time.DateTime + " MST"
	text := &page{}
	for _, l := range found.Losses {
		when := "records before " + l.To.Format(moment)
		if !l.From.IsZero() {
			when = "records from " + l.From.Format(moment) + " to " + l.To.Format(moment)
		}
		if l.State == api.LossOpen && !l.Expires.IsZero() {
			when += "; matters until " + l.Expires.Format(moment)
		}
		text.line("%s  %s  (%s)\n  %s", l.ID, l.State, when, l.Cause)
		if len(l.Awaits) > 0 {
			text.line("  nothing is lost yet: this ends by itself when the nodes reach %s again", list(l.Awaits))
		}
	}
	return text
}
