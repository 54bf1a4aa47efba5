package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// respelledFlag brings a flag's text into the spelling that the flag's own type reads.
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

// goDuration leaves a text that is no duration as it is, so that the flag reports it.
func goDuration(text string) string {
	if d, err := yamlfile.ParseDuration(text); err == nil {
		return d.String()
	}
	return text
}
