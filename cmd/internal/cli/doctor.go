package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/admin/doctor"
	"github.com/subak-io/subak/internal/config"
)

// doctorResult is the JSON output of subak doctor.
type doctorResult struct {
	OK     bool           `json:"ok"`
	Checks []doctor.Check `json:"checks"`
}

func (p *program) doctorCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	cmd := &cobra.Command{
		Use:   "doctor [FILE...]",
		Short: "Diagnose a node's configuration, machine and network",
		Long: `Check the configuration, the machine and the network, including whether the seed
nodes respond over UDP and TCP and whether peers can reach this node's advertised
address. Run doctor on the node's machine, as the node's user, with the node's
configuration, environment and flags.

If the node is running, doctor queries its admin API. Otherwise doctor checks that
the node's ports are free and uses the gossip port for a few seconds. Peers then see
a node called NAME.doctor, which gets no share.

The exit code is 1 if any check reports FAIL. Having no peer before the cluster's
first start, or no requests at a running node, is only a warning.`,
		Example: `  subak doctor --config /etc/subak.yaml --node ams`,
		Args:    p.needsFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.LoadToRun(p.files(args), p.env, cmd.Flags())
			if err != nil {
				return a.printChecks(doctor.Faults(err))
			}
			opts := doctor.Options{Admin: cmp.Or(a.address, a.getenv(config.EnvAdmin))}
			if opts.Token, err = a.token(""); err != nil {
				return err
			}
			opts.TokenFile = a.tokenSource
			return untilSignal(cmd.Context(), func(ctx context.Context) error {
				return a.printChecks(doctor.Examine(ctx, cfg, opts))
			})
		},
	}
	a.withAddress(cmd)
	a.withToken(cmd)
	p.withFields(cmd, "node")
	return p.withJSON(cmd)
}

// printChecks prints the findings and turns them into an exit code.
func (a *nodeCommand) printChecks(checks []doctor.Check) error {
	counts := map[doctor.Verdict]int{}
	page := pageFor(a.out)
	for _, c := range checks {
		counts[c.Verdict]++
		page.paragraph(fmt.Sprintf("%-4s  ", c.Verdict), c.Name+": "+c.Words)
		for _, row := range c.Rows {
			page.paragraph("        ", row)
		}
		if c.Fix != "" {
			page.paragraph("      fix: ", c.Fix)
		}
	}
	passed := counts[doctor.Fail] == 0
	page.line("doctor: %d FAIL, %d warn, %d ok", counts[doctor.Fail], counts[doctor.Warn], counts[doctor.OK])
	return failUnless(a.show(doctorResult{passed, checks}, page), passed)
}
