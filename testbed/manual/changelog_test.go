package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheChangelogHasEveryReleaseWithItsUpgradeSteps(t *testing.T) {
	commits := strings.Fields(read(t, root+".ci/released"))
	slices.Reverse(commits)
	sections := strings.Split(read(t, root+"CHANGELOG.md"), "\n## ")[1:]
	// The first section is "Unreleased", or the release that is being made.
	if len(sections) != len(commits)+1 {
		t.Fatalf("the changelog has %d sections, want one for each of the %d lines of .ci/released, and one above them", len(sections), len(commits))
	}
	released, heading := regexp.MustCompile("\nReleased as commit `(\\w+)`"), regexp.MustCompile(`(?m)^### (.*)`)
	for i, text := range sections[1:] {
		release, _, _ := strings.Cut(text, "\n")
		if m := released.FindStringSubmatch(text); m == nil || !strings.HasPrefix(commits[i], m[1]) {
			t.Errorf("%s does not say that it was released as commit %.8s", release, commits[i])
		}
		if i == 0 {
			if !strings.Contains(read(t, root+"docs/operate/upgrade.md"), "\n## From "+release+"\n") {
				t.Errorf("docs/operate/upgrade.md has no section \"From %s\"", release)
			}
			continue
		}
		for _, m := range heading.FindAllStringSubmatch(text, -1) {
			if m[1] != "Security" && m[1] != "Upgrade steps" {
				t.Errorf("%s has the section %q, but only the last release lists its changes", release, m[1])
			}
		}
	}
}
