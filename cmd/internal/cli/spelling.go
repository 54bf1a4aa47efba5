package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// respelledFlag normalizes a flag's text before passing it to the flag's own parser.
type respelledFlag struct {
	pflag.Value
	respell func(string) string
}

func (f respelledFlag) Set(text string) error { return f.Value.Set(f.respell(text)) }

// acceptFileSpellings lets the flags of a command and its subcommands take keywords and durations
// as the configuration file does: in any case, and with units in words.
func acceptFileSpellings(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Value.Type() == "duration":
			f.Value = respelledFlag{f.Value, goDuration}
		case slices.Contains([]string{"by", "per", "job", "decimal"}, f.Name):
			f.Value = respelledFlag{f.Value, strings.ToLower}
		}
	})
	for _, sub := range cmd.Commands() {
		acceptFileSpellings(sub)
	}
}

// goDuration converts a duration in the configuration file's syntax to Go's syntax. It returns
// invalid text unchanged, so that the flag's parser reports the error.
func goDuration(text string) string {
	if d, err := yamlfile.ParseDuration(text); err == nil {
		return d.String()
	}
	return text
}
