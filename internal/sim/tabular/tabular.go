// Package tabular writes the tables and claims of the commands, the demo, the simulators and the testbed.
package tabular

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// widthMax keeps one long cell from widening its whole column. Such a cell is written in
// full and pushes the rest of its row to the right.
const widthMax = 72

// Table is rows of cells. The rows may differ in length.
type Table [][]string

// Add appends a row.
func (t *Table) Add(cells ...string) { *t = append(*t, cells) }

// Text returns the table for a terminal. The first column and those listed in left are
// aligned to the left, the others to the right.
func (t Table) Text(indent string, left ...int) string {
	return t.aligned(indent, func(i int) bool { return i == 0 || slices.Contains(left, i) })
}

// Headed returns the table for a terminal, under a header. A title that starts with >
// aligns its column to the right. A header of empty titles is not written.
func (t Table) Headed(indent string, header ...string) string {
	titles := make([]string, len(header))
	for i, h := range header {
		titles[i] = strings.TrimPrefix(h, ">")
	}
	if strings.Join(titles, "") != "" {
		t = append(Table{titles}, t...)
	}
	return t.aligned(indent, func(i int) bool { return i >= len(header) || titles[i] == header[i] })
}

func (t Table) aligned(indent string, left func(column int) bool) string {
	widths := map[int]int{}
	for _, row := range t {
		for i, cell := range row {
			widths[i] = max(widths[i], min(utf8.RuneCountInString(cell), widthMax))
		}
	}
	var b strings.Builder
	for _, row := range t {
		line := indent
		for i, cell := range row {
			width := widths[i]
			if left(i) {
				width = -width
			}
			line += fmt.Sprintf("%*s  ", width, cell)
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return b.String()
}

// Markdown returns the table in Markdown, with the first row as its header.
func (t Table) Markdown() string {
	var b strings.Builder
	for i, row := range t {
		for _, cell := range row {
			b.WriteString("| " + Escape(cell) + " ")
		}
		b.WriteString("|\n")
		if i == 0 {
			b.WriteString(strings.Repeat("| --- ", len(row)) + "|\n")
		}
	}
	return b.String()
}

// Escape keeps Markdown from reading s as markup or as the end of a cell.
func Escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if strings.ContainsRune("\\`*_[]<>|#~&!", r) {
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}

// JSON writes v as indented JSON.
func JSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// Claim is a statement, what was measured for it and the bound that applies.
type Claim struct {
	Claim, Measured, Bound string
	Kept                   bool
}

// AtMost claims that got does not exceed bound.
func AtMost(claim string, got, bound float64) Claim {
	return Claim{claim, fmt.Sprintf("%.3f", got), fmt.Sprintf("at most %g", bound), got <= bound}
}

// AtLeast claims that got reaches bound.
func AtLeast(claim string, got, bound float64) Claim {
	return Claim{claim, fmt.Sprintf("%.3f", got), fmt.Sprintf("at least %g", bound), got >= bound}
}

// Mark is the verdict on a claim in one word.
func Mark(kept bool) string {
	if kept {
		return "kept"
	}
	return "BROKEN"
}

// Claims returns a line for each claim.
func Claims(claims []Claim) string {
	var t Table
	for _, c := range claims {
		t.Add(fmt.Sprintf("%-6s", Mark(c.Kept)), c.Claim, c.Measured, c.Bound)
	}
	return t.Text("  ", 1, 2, 3)
}

// Conclude writes the claims and the verdict of the named command, and reports whether
// all claims were kept.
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
