package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// Widths in columns. Longer lines than columnsMax are hard to read, and a terminal may not report its size.
const (
	columnsMin     = 40
	columnsUnknown = 80
	columnsMax     = 100
)

// pageFor returns an empty page, which has a width if out is a terminal.
func pageFor(out io.Writer) *page {
	f, ok := out.(*os.File)
	if !ok || !isTerminal(f) {
		return &page{}
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width == 0 {
		width = columnsUnknown
	}
	return &page{width: min(max(width, columnsMin), columnsMax)}
}

func (p *page) onTerminal() bool { return p.width > 0 }

func (p *page) height() int { return strings.Count(p.text.String(), "\n") }

func (p *page) fits(line string) bool {
	return !p.onTerminal() || utf8.RuneCountInString(line) <= p.width
}

// paragraph writes text after prefix. In a terminal, it continues on lines that are indented like the prefix.
func (p *page) paragraph(prefix, text string) {
	indent := strings.Repeat(" ", utf8.RuneCountInString(prefix))
	for !p.fits(prefix + text) {
		var line string
		line, text = cutLine(text, max(p.width-len(indent), 1))
		p.line("%s%s", prefix, line)
		prefix = indent
	}
	p.line("%s%s", prefix, text)
}

// cutLine splits text, which is longer than width, at the last space that fits, or else within its first word.
func cutLine(text string, width int) (line, rest string) {
	runes := []rune(text)
	if at := strings.LastIndexByte(string(runes[:min(width+1, len(runes))]), ' '); at > 0 {
		return text[:at], text[at+1:]
	}
	return string(runes[:width]), string(runes[width:])
}

// labelledSome writes one line with as many of the items as fit, and counts the rest of total.
func (p *page) labelledSome(label string, items []string, total int) {
	var text string
	for shown := min(len(items), p.width); shown > 0; shown-- {
		text = strings.Join(items[:shown], ", ")
		if shown < total {
			text += fmt.Sprintf(" and %s more", number(float64(total-shown)))
		}
		if p.fits(labelColumn(label) + text) {
			break
		}
	}
	p.labelled(label, text)
}

// heading and integer give a terminal one style, and keep the text that scripts read from a pipe.

func (p *page) heading(words string) string {
	if p.onTerminal() {
		return strings.ToUpper(words)
	}
	return words
}

func (p *page) integer(n int64) string {
	if p.onTerminal() {
		return number(float64(n))
	}
	return fmt.Sprint(n)
}
