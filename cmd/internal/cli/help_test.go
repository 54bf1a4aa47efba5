package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpNamesNoTypeOfGo(t *testing.T) {
	typed := regexp.MustCompile(`(?m)^ +(-\w, )?--[\w-]+ (string\w*|u?int\w*|float\w*)\b`)
	eachCommand(Commands(), func(cmd *cobra.Command) {
		flag := "--help"
		if cmd.Flags().Lookup(helpAll) != nil {
			flag = "--" + helpAll
		}
		help := subak(t, nil, append(strings.Fields(cmd.CommandPath())[1:], flag)...).out
		if found := typed.FindAllString(help, 3); found != nil {
			t.Errorf("%s: %q", cmd.CommandPath(), found)
		}
	})
}
