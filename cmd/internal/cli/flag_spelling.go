package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// misspeltFlag explains a failed command whose line has a flag in another program's spelling. It returns nil if there is
// none. pflag accepts such lines, but reads -config as -c onfig, and the false in --bootstrap false as an argument.
func misspeltFlag(flags *pflag.FlagSet, args []string) *failure {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		spelt, _, hasValue := strings.Cut(args[i], "=")
		name := strings.TrimLeft(spelt, "-")
		flag := flags.Lookup(name)
		if len(name) == 1 {
			flag = flags.ShorthandLookup(name)
		}
		switch {
		case flag == nil || name == spelt:
		case len(name) > 1 && spelt == "-"+name:
			return &failure{exitUsage, fmt.Errorf("%s has only one dash", spelt), "write --" + name}
		case hasValue || i+1 == len(args):
		case flag.NoOptDefVal == "":
			i++ // the next word is the flag's value, whatever it looks like
		default:
			if value, isBoolean := booleanWord(args[i+1]); isBoolean {
				return &failure{exitUsage, fmt.Errorf("%s takes no value after a space", spelt), fmt.Sprintf("write %s=%t", spelt, value)}
			}
		}
	}
	return nil
}

func booleanWord(word string) (value, isBoolean bool) {
	word = strings.ToLower(word)
	value = slices.Contains([]string{"true", "yes", "on"}, word)
	return value, value || slices.Contains([]string{"false", "no", "off"}, word)
}
