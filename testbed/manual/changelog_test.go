package manual

import (
	"regexp"
	"strings"
	"testing"
)

// A second list of the steps would drift from the manual's, and a user follows only one of them.
func TestTheChangelogOnlyLinksToTheUpgradeSteps(t *testing.T) {
	link := regexp.MustCompile(`^Follow \[the steps from (v[\d.]+)\]\(docs/(operate/upgrade|reference/compatibility)\.md#from-(v\d+)(-\w+)?\)\.$`)
	releases := strings.Split(read(t, root+"CHANGELOG.md"), "\n## ")[1:]
	for i, text := range releases[:len(releases)-1] { // the first release has no upgrade
		release, _, _ := strings.Cut(text, "\n")
		previous, _, _ := strings.Cut(releases[i+1], "\n")
		_, section, found := strings.Cut(text, "\n### What you must do\n")
		if !found && release == "Unreleased" {
			continue
		}
		section, _, _ = strings.Cut(section, "\n### ")
		match := link.FindStringSubmatch(strings.TrimSpace(section))
		if match == nil || match[1] != previous || match[3] != strings.ReplaceAll(previous, ".", "") {
			t.Errorf(`%s: "What you must do" must have only the line "Follow [the steps from %s](LINK).", `+
				"and the steps belong in docs/operate/upgrade.md or docs/reference/compatibility.md", release, previous)
		}
	}
}
