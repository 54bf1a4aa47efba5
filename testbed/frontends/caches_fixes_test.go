//go:build linux && frontends

package frontends

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// hasReleasedFiles reports whether the last release writes the cache's files, so that its recipe applies.
func (m *machine) hasReleasedFiles() bool { return m.generator != fleet.Binary() }

var printedReplacement = regexp.MustCompile(`(\S+):(\d+): .*; (?:delete the line|replace the line by:((?:\n +.*)+))`)

// generateAndFix runs subak snippet. If that refuses, it types the replacements that were printed, and runs it again.
func (m *machine) generateAndFix(t *testing.T, command string) {
	out, err := m.shell(command)
	if err == nil {
		return
	}
	t.Log(out)
	for _, fix := range slices.Backward(printedReplacement.FindAllStringSubmatch(out, -1)) {
		number, err := strconv.Atoi(fix[2])
		must(t, err)
		m.Edit(t, strings.TrimPrefix(fix[1], m.Dir+"/"), func(file string) string {
			lines := strings.Split(file, "\n")
			indentation := strings.TrimSuffix(lines[number-1], strings.TrimLeft(lines[number-1], " "))
			lines[number-1] = indentation + strings.TrimSpace(regexp.MustCompile(`\n +`).ReplaceAllString(fix[3], "\n"))
			return strings.Join(lines, "\n")
		})
	}
	m.mustRun(t, command)
}
