package cli

import (
	"cmp"
	"context"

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
		Long: `Check the configuration, the machine and the network: whether the seeds answer
over UDP and TCP, and whether peers can reach the address that this node
advertises. Run it on the node's machine, as the node's user, with the node's
configuration, environment and flags.

If the node is running, doctor queries its admin interface. Otherwise doctor checks
that the node's ports are free and uses the gossip port for a few seconds. Peers
then see a node called NAME.doctor, which gets no share.

The exit code is 1 if any check says FAIL. It is only a warning if no peer is up
before the first start, or if a running node has not received any request.`,
		Example: `  subak doctor --config /etc/subak.yaml --node ams`,
		Args:    p.needsFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.Load(p.files(args), p.env, cmd.Flags())
			if err != nil {
				return a.printChecks(doctor.Faults(err))
			}
			opts := doctor.Options{Admin: cmp.Or(a.address, a.getenv(config.EnvAdmin))}
			if opts.Token, err = a.token(""); err != nil {
				return err
			}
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
	page := &page{}
	for _, c := range checks {
		counts[c.Verdict]++
		page.line("%-4s  %s: %s", c.Verdict, c.Name, c.Words)
		if c.Fix != "" {
			page.line("      fix: %s", c.Fix)
		}
	}
	passed := counts[doctor.Fail] == 0
	page.line("doctor: %d FAIL, %d warn, %d ok", counts[doctor.Fail], counts[doctor.Warn], counts[doctor.OK])
	return failUnless(a.show(doctorResult{passed, checks}, page), passed)
}
