//go:build baseline

package cli

import "github.com/spf13/pflag"

// variant is appended to the version string, so that a build with the baseline tag is not mistaken
// for a release.
const variant = "+baseline"

// addBaseline adds --baseline, which replaces the loan protocol with a simpler method for
// comparison.
func addBaseline(flags *pflag.FlagSet) *string {
	return flags.String("baseline", "", "FOR COMPARISONS ONLY: static limits every node to its base; naive enforces each node's target without loans and BREAKS the budget")
}
