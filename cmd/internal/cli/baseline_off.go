//go:build !baseline

package cli

import "github.com/spf13/pflag"

const variant = ""

// addBaseline adds no flag, because this build lacks the baseline tag.
func addBaseline(*pflag.FlagSet) *string { return new(string) }
