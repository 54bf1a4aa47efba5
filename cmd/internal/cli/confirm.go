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
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask before a change that disrupts traffic")
	return cmd
}

// submit sends a change to the node. At a terminal it gets the plan first, and asks before a change that
// disrupts traffic.
func (c *changeRunner) submit(ctx context.Context, client *api.Client, r api.ChangeRequest) (api.Change, error) {
	if c.in != nil && !c.yes && !c.json && !r.DryRun {
		dry := r
		dry.DryRun = true
		plan, err := client.Change(ctx, dry)
		if err != nil {
			return plan, refusedChange(err)
		}
		if plan.Disrupts {
			if err := c.confirm(&plan); err != nil {
				return plan, err
			}
			r.Expect = cmp.Or(r.Expect, plan.Parent) // the answer holds only for the plan that was shown
		}
	}
	made, err := client.Change(ctx, r)
	return made, refusedChange(err)
}

func (c *changeRunner) confirm(plan *api.Change) error {
	if err := planPage(plan).writeTo(c.err); err != nil {
		return err
	}
	fmt.Fprint(c.err, "This change disrupts traffic, as the warnings say. Apply it? [y/N] ")
	lines := bufio.NewScanner(c.in)
	if !lines.Scan() {
		fmt.Fprintln(c.err)
	}
	if answer := strings.ToLower(strings.TrimSpace(lines.Text())); answer == "y" || answer == "yes" {
		return nil
	}
	return &failure{exitBroken, errors.New("nothing was changed"), "to change only a limit, run subak limit NAME RATE"}
}
