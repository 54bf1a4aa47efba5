package report

import (
	"fmt"
	"io"
)

// Claim is the outcome of one pass/fail check: the expectation in words, the measured value, the
// bound that applies, and whether the expectation held.
type Claim struct {
	Claim, Measured, Bound string
	Kept                   bool
}

// AtMost returns the outcome of a check that passes if got <= bound.
func AtMost(claim string, got, bound float64) Claim {
	return Claim{claim, fmt.Sprintf("%.3f", got), fmt.Sprintf("at most %g", bound), got <= bound}
}

// AtLeast returns the outcome of a check that passes if got >= bound.
func AtLeast(claim string, got, bound float64) Claim {
	return Claim{claim, fmt.Sprintf("%.3f", got), fmt.Sprintf("at least %g", bound), got >= bound}
}

// Mark returns the word that labels a passed or failed check.
func Mark(kept bool) string {
	if kept {
		return "kept"
	}
	return "BROKEN"
}

// Claims formats the outcomes of checks as a text table, one per row.
func Claims(claims []Claim) string {
	var t Table
	for _, c := range claims {
		t.Add(fmt.Sprintf("%-6s", Mark(c.Kept)), c.Claim, c.Measured, c.Bound)
	}
	return t.Text("  ", 1, 2, 3)
}

// Conclude writes the outcomes of the checks and the overall verdict of the named command, and
// reports whether all checks passed.
func Conclude(w io.Writer, name string, claims []Claim) bool {
	kept, verdict := len(claims), "ok"
	for _, c := range claims {
		if !c.Kept {
			kept, verdict = kept-1, "FAILED"
		}
	}
	fmt.Fprintf(w, "%s%s: %s, %d of %d claims kept\n", Claims(claims), name, verdict, kept, len(claims))
	return kept == len(claims)
}

// claimTable returns a table with a header and one row per check, or an empty table if there are no
// checks.
func claimTable(claims []Claim) Table {
	if len(claims) == 0 {
		return nil
	}
	t := Table{{"claim", "measured", "bound", ""}}
	for _, c := range claims {
		t.Add(c.Claim, c.Measured, c.Bound, Mark(c.Kept))
	}
	return t
}
