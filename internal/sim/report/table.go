package report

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

// Headed returns the table as terminal text, below a header row. A header cell that starts with >
// aligns its column to the right. If all header cells are empty, the header row is omitted.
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
