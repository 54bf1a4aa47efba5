package manual

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const blockEnd = "<!-- end of output -->\n"

var (
	blockStart = regexp.MustCompile(`^<!-- (output|rows|paragraph "(.+)") of: (.+) -->\n$`)
	rowAttr    = regexp.MustCompile(`(?m)^=== ATTR +(\S+) row (.+)$`)
	word       = regexp.MustCompile(`\w+`)
)

// block is a part of a page that a command generates. The package comment describes its markers.
type block struct {
	heading   string // the last one above the block, in the form of a link's anchor
	command   string
	rows      bool   // the command runs tests, which report rows
	paragraph string // if set, how the wanted paragraph of the output begins
	body      string // the text between the markers
	offset    int    // of body in the page
}

func parseBlocks(page string) (blocks []block, err error) {
	var open *block
	heading, offset := "", 0
	for line := range strings.Lines(page) {
		offset += len(line)
		start := blockStart.FindStringSubmatch(line)
		switch {
		case start != nil && open == nil:
			open = &block{heading: heading, command: start[3], rows: start[1] == "rows", paragraph: start[2], offset: offset}
		case line == blockEnd && open != nil:
			open.body = page[open.offset : offset-len(line)]
			blocks, open = append(blocks, *open), nil
		case start != nil, line == blockEnd:
			return nil, fmt.Errorf("the markers below the heading %q are not in pairs", heading)
		case strings.HasPrefix(line, "#") && open == nil:
			heading = strings.Join(word.FindAllString(strings.ToLower(line), -1), "-")
		}
	}
	if open != nil {
		return nil, fmt.Errorf("the block of %q has no end", open.command)
	}
	return blocks, nil
}

// render returns the body that the block must have if its command prints output.
func (b block) render(output string) (string, error) {
	switch {
	case b.rows:
		output = withRows(b.body, output)
	case b.paragraph != "":
		output = paragraphOf(output, b.paragraph)
	}
	output = strings.Trim(output, "\n")
	if output == "" {
		return "", errors.New("its output has nothing for this block")
	}
	if !strings.Contains(output, "\n| ---") { // text for a terminal must keep its alignment
		output = "```text\n" + output + "\n```"
	}
	return "\n" + output + "\n\n", nil
}

// withRows returns the header of a table, followed by the rows in the output of go test -v, or nothing
// if there are none. It sorts them by their tests' names, because parallel tests report in any order.
func withRows(table, output string) string {
	rows := rowAttr.FindAllStringSubmatch(output, -1)
	if len(rows) == 0 {
		return ""
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[1], b[1]) })
	lines := strings.Split(strings.TrimSpace(table), "\n")
	lines = lines[:min(2, len(lines))]
	for _, row := range rows {
		lines = append(lines, "| "+row[2]+" |")
	}
	return strings.Join(lines, "\n")
}

// paragraphOf returns the paragraph with the given beginning, and the indented ones that follow it.
func paragraphOf(output, beginning string) string {
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(beginning) + `.*(\n.+|\n\n .+)*`).FindString(output)
}

func blocksOf(t *testing.T, page string) []block {
	t.Helper()
	blocks, err := parseBlocks(page)
	if err != nil {
		t.Fatal(err)
	}
	return blocks
}

func allPages(t *testing.T) []string {
	pages := []string{root + "README.md"}
	err := filepath.WalkDir(docs, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

func TestTheMarkersOfEveryPageAreInPairs(t *testing.T) {
	for _, page := range allPages(t) {
		if _, err := parseBlocks(read(t, page)); err != nil {
			t.Errorf("%s: %v", page, err)
		}
	}
}

func TestAMistypedOrMissingMarkerIsAnError(t *testing.T) {
	const start = "<!-- output of: true -->\n"
	for _, page := range []string{start, start + start + blockEnd, "<!-- output of true -->\n" + blockEnd} {
		if _, err := parseBlocks(page); err == nil {
			t.Errorf("%q is accepted", page)
		}
	}
}

func TestABlockGetsItsPartOfTheOutput(t *testing.T) {
	const header = "| n |\n| --- |\n"
	for name, c := range map[string]struct{ kind, output, want string }{
		"a table":      {"output", header + "| 1 |\n", "\n" + header + "| 1 |\n\n"},
		"a paragraph":  {`paragraph "b"`, "a\n\nb\n1\n\n  2\n\nc\n", "\n```text\nb\n1\n\n  2\n```\n\n"},
		"rows":         {"rows", "=== ATTR  TestB row 1\n=== ATTR  TestA row 3\n=== ATTR  TestA row 2\nok\n", "\n" + header + "| 3 |\n| 2 |\n| 1 |\n\n"},
		"no output":    {"output", "\n", ""},
		"no paragraph": {`paragraph "b"`, "a\n", ""},
		"no rows":      {"rows", "ok [no tests to run]\n", ""},
	} {
		page := "<!-- " + c.kind + " of: command -->\n\n" + header + "| 0 |\n\n" + blockEnd
		got, err := blocksOf(t, page)[0].render(c.output)
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, c.want)
		}
	}
}
