package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/subak-io/subak/cmd/internal/cli"
	"github.com/subak-io/subak/internal/config"
)

func commands() *page {
	p := newPage("Commands", "the help in cmd/internal/cli", "`subak COMMAND --help` and the manual pages say the same.")
	p.command(cli.Commands())
	return p
}

// command writes the section of cmd, and those of its subcommands.
func (p *page) command(cmd *cobra.Command) {
	path := cmd.CommandPath()
	p.printf("\n## %s\n\n%s.\n", path, p.describe(path, cmd.Short))
	help := slices.DeleteFunc([]string{cmd.UseLine(), cmd.Long, cmd.Example}, func(s string) bool { return s == "" })
	p.printf("\n```text\n%s\n```\n", strings.Join(help, "\n\n"))

	if cmd.HasAvailableLocalFlags() {
		p.printf("\n| Flag | Meaning |\n| --- | --- |\n")
	}
	ofFields := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(ofFields)
	hasFields := cmd.Flags().Lookup("bootstrap") != nil
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		// Flags that set configuration fields are listed only under subak run.
		if !f.Hidden && (cmd.Name() == "run" || !hasFields || f.Name == "node" || ofFields.Lookup(f.Name) == nil) {
			p.flag(path, f)
		}
	})
	if hasFields && cmd.Name() != "run" {
		p.printf("\nIt also takes the flags of [`subak run`](#subak-run) that set fields.\n")
	}

	below := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
	if len(below) > 0 {
		p.printf("\n| Command | Job |\n| --- | --- |\n")
	}
	for _, c := range below {
		p.printf("| [`%s`](#%s) | %s |\n", c.Name(), strings.ReplaceAll(c.CommandPath(), " ", "-"), c.Short)
	}
	for _, c := range below {
		p.command(c)
	}
}

func (p *page) flag(command string, f *pflag.Flag) {
	value, usage := pflag.UnquoteUsage(f)
	spelling := "--" + f.Name
	if f.Shorthand != "" {
		spelling = "-" + f.Shorthand + ", " + spelling
	}
	if f.NoOptDefVal == "" { // the flag needs a value
		spelling += " " + strings.ToUpper(strings.TrimSuffix(cmp.Or(value, "value"), "Array"))
	}
	usage = p.describe(command+" --"+f.Name, usage)
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		usage += " (default `" + f.DefValue + "`)"
	}
	p.printf("| `%s` | %s |\n", spelling, usage)
}
