package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) freezeCommand() *cobra.Command {
	return p.newFreezeCommand("freeze", true, "Stop a node from borrowing and lending",
		`An emergency switch that stops one node from sharing capacity. The node returns what
it borrowed, recalls what it lent, and keeps serving with its own part of the limit
(its base). Freezing works without peers, and lasts until "subak unfreeze" or a restart.`,
		"frozen: the node uses only its own base; undo with subak unfreeze")
}

func (p *program) unfreezeCommand() *cobra.Command {
	return p.newFreezeCommand("unfreeze", false, "Let a frozen node borrow and lend again",
		"Undo freeze: the node borrows and lends again.",
		"unfrozen: the node borrows and lends again")
}

func (p *program) newFreezeCommand(name string, on bool, short, long, done string) *cobra.Command {
	a := &nodeCommand{program: p}
	cmd := &cobra.Command{
		Use: name, Short: short, Long: long, Args: cobra.NoArgs,
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if err := c.Freeze(ctx, on); err != nil {
				return err
			}
			return p.show(api.Frozen{Frozen: on}, newPage("%s", done))
		}),
	}
	return a.withFlags(cmd)
}
