//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const (
	manualPage = "../../docs/reference/promises.md"
	reportPage = "../../bin/reports/promises.md"
	// tablesMarker precedes the generated part of that page, which extends to its end.
	tablesMarker = "<!-- Written from here on by make suite NAME=promises FLAGS=-update. -->\n"
	notRun       = "-"
)

// cell identifies a figure by the heading, row and column that it has in the manual.
type cell struct{ distance, frontend, promise string }

// table collects figures. The zero value is ready, and is safe for concurrent use.
type table struct {
	mu      sync.Mutex // guards figures
	figures map[cell]string
}

func (tb *table) set(at cell, figure string, failed bool) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	if tb.figures == nil {
		tb.figures = map[cell]string{}
	}
	if failed {
		figure = "**" + figure + " (fails)**"
	}
	tb.figures[at] = figure
}

// write copies a page, in which it replaces the collected figures and keeps all others.
func (tb *table) write(path, to string) error {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	prose, tables, found := strings.Cut(string(page), tablesMarker)
	if !found {
		return fmt.Errorf("%s lacks the line %q", path, tablesMarker)
	}
	figures := parseTables(tables)
	maps.Copy(figures, tb.figures)
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, []byte(prose+tablesMarker+formatTables(figures)), 0o644)
}

func parseTables(text string) map[cell]string {
	figures := map[cell]string{}
	var heading string
	var columns []string
	for line := range strings.SplitSeq(text, "\n") {
		fields := strings.Split(strings.Trim(line, "| "), " | ")
		switch {
		case strings.HasPrefix(line, "## "):
			heading = strings.TrimPrefix(line, "## ")
		case fields[0] == "Frontend":
			columns = fields
		case len(fields) == len(columns):
			for i, figure := range fields {
				figures[cell{heading, fields[0], columns[i]}] = figure
			}
		}
	}
	return figures
}

func formatTables(figures map[cell]string) string {
	var text strings.Builder
	row := func(first string, field func(promise string) string) {
		text.WriteString("| " + first)
		for _, p := range promises() {
			text.WriteString(" | " + field(p.name))
		}
		text.WriteString(" |\n")
	}
	for _, d := range distances() {
		text.WriteString("\n## " + d.title + "\n\n")
		row("Frontend", func(promise string) string { return promise })
		row("---", func(string) string { return "---" })
		for _, f := range frontends() {
			row(f.title, func(promise string) string { return cmp.Or(figures[cell{d.title, f.title, promise}], notRun) })
		}
	}
	return text.String()
}

func TestAPartialRunUpdatesOnlyItsCells(t *testing.T) {
	const prose = "# Title\n\n" + tablesMarker
	path := filepath.Join(t.TempDir(), "page.md")
	must(t, os.WriteFile(path, []byte(prose), 0o600))
	near, far := cell{"One data centre", "Caddy", "flood"}, cell{"Three continents", "Caddy", "flood"}
	var full, partial table
	full.set(near, "12/12, 95%", false)
	full.set(far, "12/12, 93%", false)
	must(t, full.write(path, path))
	partial.set(far, "0/12, 67%", true)
	must(t, partial.write(path, path))

	got, err := os.ReadFile(path)
	must(t, err)
	want := prose + formatTables(map[cell]string{near: "12/12, 95%", far: "**0/12, 67% (fails)**"})
	if string(got) != want || !strings.Contains(want, "| Caddy | - | - | 12/12, 95% | - |") {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
