package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
)

// This file defines the flags that several commands share, so that a flag means the same in every
// command.

// withConfig adds --config.
func (p *program) withConfig(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&p.configs, "config", "c", nil, "configuration `FILE`; later files override earlier ones (env "+config.EnvConfig+")")
}

// withFields adds --config and the flags of the configuration fields. --help lists only the fields
// named in shown; --help-all lists the rest.
func (p *program) withFields(cmd *cobra.Command, shown ...string) {
	p.withConfig(cmd)
	fields := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(fields)
	cmd.Flags().AddFlagSet(fields)
	fields.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(shown, f.Name) {
			hideInShortHelp(cmd, f.Name)
		}
	})
	// --node and --watch are used often, so put a description in front of their generated help
	// text, which only names the configuration field.
	for name, meaning := range map[string]string{"node": "the `NAME` of this node: ", "watch": "reload whenever a file changes: "} {
		fields.Lookup(name).Usage = meaning + fields.Lookup(name).Usage
	}
}

// files returns a command's configuration files: the --config values followed by the arguments or,
// if there are none, the file named by SUBAK_CONFIG.
func (p *program) files(args []string) []string {
	files := slices.Concat(p.configs, args)
	if len(files) == 0 && p.getenv(config.EnvConfig) != "" {
		return []string{p.getenv(config.EnvConfig)}
	}
	return files
}

// needsFiles is the argument validator for commands that require a configuration file.
func (p *program) needsFiles(_ *cobra.Command, args []string) error {
	if len(p.files(args)) == 0 {
		return &failure{exitUsage, errors.New("no configuration file given"), "pass --config FILE or set " + config.EnvConfig + "; subak init writes one"}
	}
	return nil
}

// perSecond is a flag value for an integer number of requests per second, written as a rate (500/s)
// or as a plain number (500).
type perSecond int64

func (r *perSecond) Type() string   { return "rate" }
func (r *perSecond) String() string { return strconv.FormatInt(int64(*r), 10) }

func (r *perSecond) Set(text string) error {
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		*r = perSecond(n)
		return nil
	}
	amount, err := config.ParseAmount(text)
	if err != nil {
		return err
	}
	if amount.Unit != config.Requests || amount.Rate%allocator.Unit != 0 {
		return fmt.Errorf("%s is not a whole number of requests a second, such as 500/s", text)
	}
	*r = perSecond(amount.Rate / allocator.Unit)
	return nil
}
