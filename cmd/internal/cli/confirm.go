package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (c *changeRunner) withYes(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// submit sends a change to the node. At a terminal it gets the plan first, and asks before a change that
// disrupts traffic or relies on a node being stopped.
func (c *changeRunner) submit(ctx context.Context, client *api.Client, r api.ChangeRequest) (api.Change, error) {
	if c.in != nil && !c.yes && !c.json && !r.DryRun {
		dry := r
		dry.DryRun = true
		plan, err := client.Change(ctx, dry)
		if err != nil {
			return plan, refusedChange(err)
		}
		if plan.Disrupts {
			if err := c.confirm(&plan, "This change disrupts traffic, as the warnings say. Apply it?", "to change only a limit, run subak limit NAME RATE"); err != nil {
				return plan, err
			}
			r.Expect = cmp.Or(r.Expect, plan.Parent) // the answer holds only for the plan that was shown
		}
		if len(plan.MustBeStopped) > 0 {
			question := fmt.Sprintf("Has the process of %s ended, and will it stay stopped for a minute?", strings.Join(plan.MustBeStopped, ", "))
			if err := c.confirm(&plan, question, "stop the node through its supervisor, as with systemctl stop, and repeat the command"); err != nil {
				return plan, err
			}
		}
	}
	if err := c.awaitStopped(ctx, client, r); err != nil {
		return api.Change{}, err
	}
	made, err := client.Change(ctx, r)
	return made, refusedChange(err)
}

func (c *changeRunner) confirm(plan *api.Change, question, fix string) error {
	if err := planPage(plan).writeTo(c.err); err != nil {
		return err
	}
	fmt.Fprint(c.err, question+" [y/N] ")
	lines := bufio.NewScanner(c.in)
	if !lines.Scan() {
		fmt.Fprintln(c.err)
	}
	if answer := strings.ToLower(strings.TrimSpace(lines.Text())); answer == "y" || answer == "yes" {
		return nil
	}
	return &failure{exitBroken, errors.New("nothing was changed"), fix}
}
