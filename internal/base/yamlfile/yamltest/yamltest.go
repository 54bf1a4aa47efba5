// Package yamltest compares the errors in a file with marks in the file itself,
// so that a test reads as the file that a person got wrong.
package yamltest

import (
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Match fails t unless every line of text that ends in
//
//	# FAULT field: part of what is wrong; part of the fix
//
// has exactly that error, and no other line has one. A line may have several
// marks.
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
