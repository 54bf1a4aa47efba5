//go:build linux && frontends

package frontends

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The tests of recipes take their lines from these pages, so that they test what a reader copies.
const (
	cachesGuide     = "../../docs/guides/caches.md"
	cachesReference = "../../docs/reference/caches.md"
	nginxGuide      = "../../docs/guides/nginx.md"
	yourProxyGuide  = "../../docs/guides/your-proxy.md"
	nginxReference  = "../../docs/reference/nginx.md"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$|((?:^    [^\n]*\n)+)")
	codeSpan  = regexp.MustCompile("`([^`]+)`")
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// blockOf returns the code block with this index below a heading of a page.
func blockOf(t *testing.T, page, heading string, index int) string {
	t.Helper()
	_, below, _ := strings.Cut(readFile(t, page), "# "+heading+"\n")
	section, _, _ := strings.Cut(below, "\n##")
	blocks := codeBlock.FindAllStringSubmatch(section, -1)
	if index >= len(blocks) {
		t.Fatalf("%s has %d blocks below %q", page, len(blocks), heading)
	}
	return blocks[index][2] + blocks[index][3]
}

// codeAfter returns the pieces of code that follow some words of a page, up to the end of their line.
func codeAfter(t *testing.T, page, words string) (pieces []string) {
	t.Helper()
	_, rest, _ := strings.Cut(readFile(t, page), words)
	line, _, _ := strings.Cut(rest, "\n")
	for _, span := range codeSpan.FindAllStringSubmatch(line, -1) {
		pieces = append(pieces, span[1])
	}
	if pieces == nil {
		t.Fatalf("%s has no code after %q", page, words)
	}
	return pieces
}

// withoutLines removes the lines of a block that contain a text, as the page tells some readers to.
func withoutLines(block, text string) string {
	return regexp.MustCompile(`(?m)^.*`+regexp.QuoteMeta(text)+`.*\n`).ReplaceAllString(block, "")
}
