package cli

import (
	"fmt"
	"io"
	"math"
	"strings"
	"time"
	"unicode"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/report"
)

// page buffers the human-readable output of a command, to be written in one piece.
type page struct {
	text  strings.Builder
	width int // of the terminal, or 0 if no line is to be wrapped
}

func (p *page) line(format string, args ...any) { fmt.Fprintf(&p.text, format+"\n", args...) }

// lines writes each text on its own line, after prefix.
func (p *page) lines(prefix string, texts []string) *page {
	for _, text := range texts {
		p.line("%s%s", prefix, text)
	}
	return p
}

// newPage returns a page that starts with one formatted line.
func newPage(format string, args ...any) *page {
	return new(page).lines("", []string{fmt.Sprintf(format, args...)})
}

// labelled writes the non-empty lines, with the label beside the first.
func (p *page) labelled(label string, lines ...string) {
	for _, text := range lines {
		if text != "" {
			p.paragraph(labelColumn(label), text)
			label = ""
		}
	}
}

func labelColumn(label string) string { return fmt.Sprintf("%-9s ", label) }

// table writes aligned columns. A header that starts with > aligns its column to the
// right.
func (p *page) table(indent string, header []string, rows [][]string) {
	var headings []string
	for _, words := range header {
		headings = append(headings, p.heading(words))
	}
	p.text.WriteString(report.Table(rows).Headed(indent, headings...))
}

// writeTo writes the page without control characters. Names and messages come from another process,
// which must not be able to control the terminal.
func (p *page) writeTo(w io.Writer) error {
	clean := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' {
			return -1
		}
		return r
	}, p.text.String())
	_, err := io.WriteString(w, clean)
	return err
}

func rate(x float64, unit string) string { return api.RateWords(x, unit) }

func number(x float64) string { return api.NumberWords(x) }

func percent(part, whole float64) string {
	if whole <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f%%", 100*part/whole)
}

// formatSeconds formats a duration in seconds using at most its two largest units, such as 3h20m.
func formatSeconds(seconds float64) string {
	if math.IsNaN(seconds) || seconds < 0 || seconds > 1e9 {
		return "?"
	}
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d < time.Minute:
		return d.Round(time.Second).String()
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
}

// millis formats a duration in milliseconds. A negative duration means unknown and is shown as "-".
func millis(ms float64) string {
	switch {
	case math.IsNaN(ms) || ms < 0:
		return "-"
	case ms >= 10_000:
		return formatSeconds(ms / 1000)
	case ms >= 10:
		return fmt.Sprintf("%.0fms", ms)
	}
	return fmt.Sprintf("%.1fms", ms)
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// list joins the first eight words with commas and appends the number of remaining words.
func list(words []string) string {
	const most = 8
	if len(words) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(words[:most], ", "), len(words)-most)
	}
	return strings.Join(words, ", ")
}
