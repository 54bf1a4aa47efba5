// Package yamltest checks the errors reported for a YAML file against markers in the file itself.
package yamltest

import (
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Match fails t unless every line of text that ends in
//
//	# FAULT field: part of the problem; part of the fix
//
// has exactly that error, and no other line has one. A line may have several markers.
func Match(t *testing.T, text string, faults yamlfile.Faults) {
	t.Helper()
	line := 0
	for row := range strings.Lines(text) {
		line++
		for _, mark := range strings.Split(strings.TrimSpace(row), "# FAULT ")[1:] {
			field, rest, _ := strings.Cut(strings.TrimSpace(mark), ": ")
			what, fix, _ := strings.Cut(rest, "; ")
			at := slices.IndexFunc(faults, func(f yamlfile.Fault) bool {
				return f.Line == line && f.Field == field && strings.Contains(f.What, what) && strings.Contains(f.Fix, fix)
			})
			if at < 0 {
				t.Errorf("line %d: no fault of %s with %q and fix %q", line, field, what, fix)
				continue
			}
			faults = append(faults[:at:at], faults[at+1:]...)
		}
	}
	for _, f := range faults {
		t.Errorf("unexpected fault: %v", f)
	}
}
