package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpAllOnly is the annotation of a flag that --help leaves out. Unlike a hidden flag, it is in the
// manual pages, the reference and the completions.
const helpAllOnly = "folded"

const helpAll = "help-all"

// hideInShortHelp leaves a flag to --help-all.
func hideInShortHelp(cmd *cobra.Command, name string) {
	flags := cmd.Flags()
	flags.Lookup(name).Annotations = map[string][]string{helpAllOnly: nil}
	if flags.Lookup(helpAll) == nil {
		flags.BoolFunc(helpAll, "help with all flags", func(string) error { return flags.Set("help", "true") })
	}
}

// optionalValueHint is how the library shows that a flag which needs no value may have one.
var optionalValueHint = regexp.MustCompile(`\[=true\|false\]| string\[="true"\]`)

// shortenHelp makes the help of all commands leave out the folded flags.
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
			all.Usage = fmt.Sprintf("help with %s that few need", count(left, "more flag", "more flags"))
		}
		var text strings.Builder
		out := cmd.OutOrStdout()
		cmd.SetOut(&text)
		whole(cmd, args)
		cmd.SetOut(out)
		fmt.Fprint(out, optionalValueHint.ReplaceAllStringFunc(text.String(), func(s string) string { return strings.Repeat(" ", len(s)) }))
	})
}

// addGroup adds commands that help lists under one title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}
