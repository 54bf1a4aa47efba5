package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/dryrun"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/ratelimit/source"
)

func (p *program) configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Check and print configuration files, and look up their fields",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(p.configCheckCommand(), p.configExampleCommand(), p.configPrintCommand(), p.configSchemaCommand())
	return cmd
}

// checkResult is the JSON output of subak config check.
type checkResult struct {
	OK       bool            `json:"ok"`
	Faults   config.Faults   `json:"faults"`
	Warnings []string        `json:"warnings"`
	Summary  *config.Summary `json:"summary,omitempty"`
	// Domains lists the domains defined in envoyproxy/ratelimit configuration files.
	Domains []domainSummary `json:"ratelimit_domains,omitempty"`
	// Request has what each listener does with the request of --request, and Unseen what that cannot take into account.
	Request []dryrun.Result `json:"request,omitempty"`
	Unseen  string          `json:"unseen,omitempty"`
}

func (p *program) configCheckCommand() *cobra.Command {
	var rateLimitDir source.Dir
	var asked requestFlags
	cmd := &cobra.Command{
		Use:   "check FILE...",
		Short: "Report every error in a configuration",
		Long: `Report every error in a configuration, with its line, its field and a fix.
Environment variables and flags apply as in "subak run". Later files override
earlier ones.

With --request, show which limits apply to a request, and why the others do not.

The command also checks a directory or files of envoyproxy/ratelimit, and an Envoy
frontend's ratelimit.dir if that exists on this machine.`,
		Example: "  subak config check subak.yaml " + requestExample,
		Args:    p.needsFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			files := p.files(args)
			request, err := asked.parse(cmd, files)
			if err != nil {
				return err
			}
			result := checkResult{Faults: config.Faults{}, Warnings: []string{}}
			if isRateLimit(files[0]) {
				result.addRateLimit(rateLimitDir, files)
			} else {
				cfg, loadErr := config.LoadToCheck(files, p.env, cmd.Flags())
				if err = result.addConfig(cfg, loadErr); request != nil && err == nil && len(result.Faults) == 0 {
					err = result.addRequest(cfg, request)
				}
			}
			if err != nil {
				return err
			}
			result.OK = len(result.Faults) == 0
			return failUnless(p.show(result, result.page(strings.Join(files, " "))), result.OK)
		},
	}
	p.withFields(cmd, "node")
	asked.addTo(cmd)
	cmd.Flags().BoolVar(&rateLimitDir.Merge, "merge-domains", false, "for envoyproxy/ratelimit's files: allow a domain to span several files, as with MERGE_DOMAIN_CONFIG")
	cmd.Flags().BoolVar(&rateLimitDir.IgnoreDotFiles, "ignore-dot-files", false, "for envoyproxy/ratelimit's files: skip names that begin with a dot, as with RUNTIME_IGNOREDOTFILES")
	return p.withJSON(cmd)
}

// addConfig records the result of loading a configuration. Validation errors become part of the
// result; any other error is returned.
func (c *checkResult) addConfig(cfg *config.Config, err error) error {
	if faults, ok := errors.AsType[config.Faults](err); ok {
		c.Faults = faults
		return nil
	}
	if err != nil {
		return err
	}
	c.Warnings, c.Summary = slices.Concat(c.Warnings, cfg.Warnings(), cfg.CertificateWarnings(time.Now())), cfg.Summary()
	warnings, faults := cfg.CheckKeysFiles(c.Summary)
	c.Warnings, c.Faults = append(c.Warnings, warnings...), slices.Concat(c.Faults, faults, cfg.CheckSecrets())
	c.addEnvoyFrontends(cfg.Envoy)
	return nil
}

func (c *checkResult) page(files string) *page {
	warnings := make([]string, len(c.Warnings))
	for i, w := range c.Warnings {
		warnings[i] = escapeUnprintable(w)
	}
	if c.Request != nil {
		p := newPage("%s: OK", files).lines("warning: ", warnings)
		for i := range c.Request {
			requestPage{p}.listener(&c.Request[i])
		}
		p.line("\n%s", c.Unseen)
		return p
	}
	if c.OK {
		p := newPage("%s: OK", files)
		if c.Summary != nil {
			summaryPart(p, c.Summary)
		} else {
			p.line("")
		}
		domainsPart(p, c.Domains)
		return p.lines("warning: ", warnings)
	}
	return newPage("%v\n%s: %s", c.Faults, files, count(len(c.Faults), "error", "errors"))
}

func rosterPart(p *page, s *config.Summary) {
	if s.Auto {
		p.line("cluster %s: nodes join by starting and leave by stopping", s.Cluster)
		return
	}
	p.line("cluster %s: %s", s.Cluster, count(len(s.Nodes), "node", "nodes"))
	header := []string{"NODE", ">WEIGHT"}
	for _, b := range s.Budgets {
		header = append(header, ">BASE OF "+b.Name)
	}
	var rows [][]string
	for i, n := range s.Nodes {
		name := n.Name
		if n.Self {
			name += " (this)"
		}
		row := []string{name, fmt.Sprint(n.Weight)}
		for _, b := range s.Budgets {
			row = append(row, rate(b.Bases[i], api.InPeriod(b.Unit, b.PeriodSeconds)))
		}
		rows = append(rows, row)
	}
	p.table("  ", header, rows)
}

// withoutMajorityPart prints an explanation of the configured value of membership.without_majority.
// It is printed as plain information and not as a warning, because every possible value has a
// drawback.
func withoutMajorityPart(p *page, choice config.WithoutMajority) {
	switch choice {
	case config.Refuse:
		p.line("  without a majority: refuse. If half of the nodes crash at once, requests are refused until an operator acts.")
		p.line("  To go on without one, set membership.without_majority to witness (in Kubernetes; the limit always holds)")
		p.line("  or to regroup (anywhere; groups that are cut off from each other may each use the whole limit).")
	case config.Regroup:
		p.line("  without a majority: regroup. The nodes that reach each other go on; groups that are cut off")
		p.line("  from each other may each use the whole limit.")
	case config.Witness:
		p.line("  without a majority: witness. The nodes go on once Kubernetes says that no other pod runs.")
	}
}

func summaryPart(p *page, s *config.Summary) {
	p.line("")
	rosterPart(p, s)
	withoutMajorityPart(p, s.WithoutMajority)
	if s.Calendar != "" {
		p.line("  %s", s.Calendar)
	}
	for _, b := range s.Budgets {
		unit := api.InPeriod(b.Unit, b.PeriodSeconds)
		p.line("")
		p.line("budget %s: %s, burst %s, %s", b.Name, rate(b.Limit, unit), formatSeconds(b.BurstSeconds), b.Mode)
		var rows [][]string
		for _, c := range b.Classes {
			rows = append(rows, []string{c.Name, rate(c.Reservation, unit), percent(c.Reservation, b.Limit), c.Level1, c.Lend, c.Borrow})
		}
		p.table("  ", []string{"CLASS", ">RESERVED", ">OF LIMIT", "LEVEL1", ">LENDS", ">BORROWS"}, rows)
		p.lines("  ", b.Details)
	}
	if s.Prices != "" {
		p.line("\nprices: %s", s.Prices)
	}
	for _, l := range s.KeyLimits {
		p.line("")
		p.line("key limit %s: %s, over all nodes", l.Name, l.Limit)
		p.line("  for each: %s", l.Per)
		p.line("  applies to: %s", l.Match)
		p.lines("  ", l.Details)
	}
	for _, l := range s.Listeners {
		p.line("")
		p.line("listener %s on %s: %s, %s", l.Name, l.Listen, l.Serves, count(l.Rules, "rule", "rules"))
		p.line("  no rule matches: %s", l.Unknown)
		p.lines("  ", l.Details)
	}
	if a := s.LimitAPI; a != nil {
		p.line("\nlimit API on %s: %s", a.Listen, a.Serves)
	}
	if len(s.Budgets)+len(s.KeyLimits)+len(s.Listeners) > 0 || s.LimitAPI != nil {
		p.line("")
	}
}

func (p *program) configExampleCommand() *cobra.Command {
	var short bool
	cmd := &cobra.Command{
		Use:   "example",
		Short: "Print a reference file with a comment on every field",
		Long: `Print a reference configuration that explains every field. To generate a short
configuration for your use case, run "subak init" instead.`,
		Example: `  subak config example | less`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			text := config.Example()
			if short {
				text = config.ShortExample()
			}
			if !p.json {
				_, err := fmt.Fprint(p.out, text)
				return err
			}
			cfg, err := config.Parse("example", []byte(text))
			if err != nil {
				return err
			}
			return p.printConfig(cfg)
		},
	}
	cmd.Flags().BoolVar(&short, "short", false, "print a minimal configuration that runs unchanged: one node, one limit, one backend")
	return p.withJSON(cmd)
}

func (p *program) configPrintCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "print FILE...",
		Short: "Print the effective configuration, secrets redacted",
		Long: `Print the configuration that results from the files, the environment and the
flags, with defaults filled in and secrets redacted.`,
		Args: p.needsFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.LoadShared(p.files(args), p.env, cmd.Flags())
			if err != nil {
				return err
			}
			return p.printConfig(cfg)
		},
	}
	p.withFields(cmd, "node")
	return p.withJSON(cmd)
}

// printConfig includes every default value. With more than about 6,000 classes, the output is too large to load again.
func (p *program) printConfig(cfg *config.Config) error {
	write := cfg.YAML
	if p.json {
		write = cfg.JSON
	}
	text, err := write()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(p.out, "%s\n", strings.TrimRight(string(text), "\n"))
	return err
}
