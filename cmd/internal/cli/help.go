package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpAllOnly is the annotation of a flag that --help omits and --help-all lists. Unlike a flag
// that cobra marks as hidden, an annotated flag still appears in the manual pages, the reference
// and the shell completions.
const helpAllOnly = "folded"

const helpAll = "help-all"

// hideInShortHelp omits a flag from --help, and adds --help-all to list it.
func hideInShortHelp(cmd *cobra.Command, name string) {
	flags := cmd.Flags()
	flags.Lookup(name).Annotations = map[string][]string{helpAllOnly: nil}
	if flags.Lookup(helpAll) == nil {
		flags.BoolFunc(helpAll, "help with all flags", func(string) error { return flags.Set("help", "true") })
	}
}

// optionalValueHint matches the text that pflag prints after a flag whose value is optional. Help
// output omits that text.
var optionalValueHint = regexp.MustCompile(`\[=true\|false\]| string\[="true"\]`)

// shortenHelp makes --help omit the flags annotated with helpAllOnly, in all commands.
func shortenHelp(root *cobra.Command) {
	whole := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if all := cmd.Flags().Lookup(helpAll); all != nil && !all.Changed {
			left := 0
			cmd.Flags().VisitAll(func(f *pflag.Flag) {
				if _, ok := f.Annotations[helpAllOnly]; ok {
					f.Hidden = true
					left++
				}
			})
			all.Usage = fmt.Sprintf("help with %s for special cases", count(left, "more flag", "more flags"))
		}
		var text strings.Builder
		out := cmd.OutOrStdout()
		cmd.SetOut(&text)
		whole(cmd, args)
		cmd.SetOut(out)
		fmt.Fprint(out, optionalValueHint.ReplaceAllStringFunc(text.String(), func(s string) string { return strings.Repeat(" ", len(s)) }))
	})
}

// nameValues gives each flag of cmd and of its subcommands a placeholder for its value. pflag would print
// the name of the Go type, unless the flag's text has a word in backquotes, as that of each list has.
func nameValues(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if name := placeholder(f); name != "" && f.NoOptDefVal == "" {
			f.Value = namedValue{f.Value, name}
		}
	})
	for _, below := range cmd.Commands() {
		nameValues(below)
	}
}

func placeholder(f *pflag.Flag) string {
	switch kind := f.Value.Type(); {
	case slices.Contains([]string{"int", "int64", "uint64", "float64"}, kind):
		return "NUMBER"
	case kind != "string":
		return ""
	case strings.HasSuffix(f.Name, "-file"):
		return "FILE"
	}
	return "VALUE"
}

type namedValue struct {
	pflag.Value
	name string
}

func (v namedValue) Type() string { return v.name }

// addGroup adds commands that help lists under one title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}
