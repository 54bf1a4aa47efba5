package snippet

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// A cache's own configuration may have settings whose effect the snippet cannot keep. Then there is no snippet, and the
// error has the lines to write instead.

// checkedSnippet returns the file of Varnish or Traffic Server, unless the cache's configuration has conflicts.
func (w *writer) checkedSnippet(c cachePlan) (_ Snippet, err error) {
	var data any
	if w.proxy == "varnish" {
		data, err = w.varnish(c)
	} else {
		data, err = w.trafficServer(c)
	}
	if err != nil {
		return Snippet{}, err
	}
	t, err := parseTemplate(w.proxy + "_cache.tmpl")
	if err != nil {
		return Snippet{}, err
	}
	var text strings.Builder
	err = t.Execute(&text, data)
	return Snippet{Text: text.String(), Warnings: w.warnings}, err
}

// span is a part of a file, by byte offsets.
type span struct {
	file       *File
	start, end int
}

func (s span) text() string { return s.file.Text[s.start:s.end] }

// through extends a span to the end of a later one.
func (s span) through(last span) span { return span{s.file, s.start, last.end} }

// wholeLines extends a span to its lines, without the last line break.
func (s span) wholeLines() span {
	rest, _, _ := strings.Cut(s.file.Text[s.end:], "\n")
	return span{s.file, strings.LastIndexByte(s.file.Text[:s.start], '\n') + 1, s.end + len(rest)}
}

// String returns FILE:LINE or FILE:FIRST-LAST.
func (s span) String() string {
	first := 1 + strings.Count(s.file.Text[:s.start], "\n")
	if more := strings.Count(s.text(), "\n"); more > 0 {
		return fmt.Sprintf("%s:%d-%d", s.file.Path, first, first+more)
	}
	return fmt.Sprintf("%s:%d", s.file.Path, first)
}

// conflict is a setting that would lose its effect, and the text that replaces it.
type conflict struct {
	span
	why, with string
	manual    bool // no text can replace it, and why has the fix
}

type conflicts []conflict

func (cs *conflicts) replace(s span, with, why string) {
	*cs = append(*cs, conflict{span: s, why: why, with: with})
}

func (cs *conflicts) refuse(s span, why string) {
	*cs = append(*cs, conflict{span: s, why: why, manual: true})
}

// err returns one error for each line, so that the replacements of a line's conflicts do not undo each other.
func (cs conflicts) err() error {
	slices.SortStableFunc(cs, func(a, b conflict) int { return cmp.Or(cmp.Compare(a.file.Path, b.file.Path), a.start-b.start) })
	var errs []error
	for len(cs) > 0 {
		if cs[0].manual {
			errs, cs = append(errs, fmt.Errorf("%s: %s", cs[0].span, cs[0].why)), cs[1:]
			continue
		}
		lines, done := cs[0].wholeLines(), cs[0].wholeLines().start
		var text strings.Builder
		var reasons []string
		for ; len(cs) > 0 && cs[0].continues(lines, done); cs = cs[1:] {
			text.WriteString(lines.file.Text[done:cs[0].start] + cs[0].with)
			done, lines, reasons = cs[0].end, lines.through(cs[0].wholeLines()), append(reasons, cs[0].why)
		}
		text.WriteString(lines.file.Text[done:lines.end])
		errs = append(errs, replacementError(lines, strings.Join(slices.Compact(reasons), "; "), strings.TrimSpace(text.String())))
	}
	return errors.Join(errs...)
}

// continues reports whether a conflict lies in the rest of some lines.
func (c conflict) continues(lines span, done int) bool {
	return !c.manual && c.file == lines.file && c.start >= done && c.start <= lines.end
}

func replacementError(lines span, why, with string) error {
	if with == "" {
		return fmt.Errorf("%s: %s; delete the line", lines, why)
	}
	return fmt.Errorf("%s: %s; replace the line by:\n    %s", lines, why, strings.ReplaceAll(with, "\n", "\n    "))
}

// includeDepthMax ends a cycle of includes.
const includeDepthMax = 20

// readSource reads a file of the cache.
func readSource(path string) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the cache's configuration: %w; name its place with --from", err)
	}
	return &File{path, string(text)}, nil
}
