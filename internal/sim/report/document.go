// Package report formats the results of the commands, the simulators and the testbed: tables,
// pass/fail checks ([Claim]), SVG plots, and human-readable numbers. A [Document] combines them and
// renders as terminal text, as Markdown, or as one self-contained HTML page without scripts.
//
// The package draws its own plots, because a plotting library would load fonts into the memory of
// every node. All text is escaped for the output format. The same input gives the same bytes, and
// all functions are safe for concurrent use.
package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
)

// Document is a report that consists of sections.
type Document struct {
	// Title is the heading of the HTML page and of the Markdown. Markdown without a title is meant
	// to be embedded in another document, so it contains no headings.
	Title    string
	Sections []Section
}

// Section is a part of a document. Every field may be empty.
type Section struct {
	Title string
	// Note is plain text. A blank line begins a paragraph.
	Note string
	// Plots appear only in the HTML output.
	Plots []Plot
	// Table has its header in the first row.
	Table Table
	// Left lists the columns, besides the first, that hold text and are aligned left. The others
	// hold numbers and are aligned right.
	Left   []int
	Claims []Claim
	// Minor makes the section a subsection of the preceding section that is not minor.
	Minor bool
	// PageOnly restricts the section to the HTML output, for details that would crowd a terminal or
	// a summary.
	PageOnly bool
	// Folded collapses the section in the HTML output until the reader expands it.
	Folded bool
}

// Add appends sections.
func (d *Document) Add(sections ...Section) { d.Sections = append(d.Sections, sections...) }

// Text writes the document for a terminal.
func (d Document) Text(w io.Writer) error {
	var parts []string
	for _, s := range d.Sections {
		if s.PageOnly {
			continue
		}
		head, body := strings.TrimSpace(s.Title+"\n"+s.Note), s.Table.Text("  ", s.Left...)+Claims(s.Claims)
		if s.Note != "" && body != "" {
			head += "\n"
		}
		parts = append(parts, strings.TrimLeft(head+"\n"+body, "\n"))
	}
	_, err := io.WriteString(w, strings.Join(parts, "\n"))
	return err
}

// Markdown writes the document as Markdown.
func (d Document) Markdown(w io.Writer) error {
	var parts []string
	add := func(format, text string) {
		if text != "" {
			parts = append(parts, fmt.Sprintf(format, text))
		}
	}
	add("# %s\n", Escape(d.Title))
	for _, s := range d.Sections {
		if s.PageOnly {
			continue
		}
		heading := "## %s\n"
		if d.Title == "" {
			heading = "**%s**\n"
		} else if s.Minor {
			heading = "### %s\n"
		}
		add(heading, Escape(s.Title))
		add("%s\n", Escape(s.Note))
		add("%s", s.Table.Markdown())
		add("%s", claimTable(s.Claims).Markdown())
	}
	_, err := io.WriteString(w, strings.Join(parts, "\n"))
	return err
}

//go:embed page.html
var pageHTML string

// HTML writes the document as one page, which follows the reader's light or dark scheme.
func (d Document) HTML(w io.Writer) error {
	t, err := template.New("page").Funcs(template.FuncMap{
		"contains":   slices.Contains[[]int],
		"mark":       Mark,
		"paragraphs": func(s string) []string { return strings.Split(s, "\n\n") },
		"plotStyle":  func() template.CSS { return template.CSS(plotStyle) },
		"draw":       func(p Plot) template.HTML { return template.HTML(p.draw("")) },
	}).Parse(pageHTML)
	if err != nil {
		return fmt.Errorf("read the template of the page: %w", err)
	}
	return t.Execute(w, d)
}
