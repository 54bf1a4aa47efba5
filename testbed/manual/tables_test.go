//go:build tables

package manual

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/internal/sim/rig"
)

var update = flag.Bool("update", false, "rewrite the generated blocks instead of comparing them")

// TestTables has a subtest PAGE/HEADING for each generated block.
func TestTables(t *testing.T) {
	t.Setenv("PATH", filepath.Dir(rig.Subak())+string(os.PathListSeparator)+os.Getenv("PATH"))
	ran := commands{}
	for _, page := range allPages(t) {
		for i, b := range blocksOf(t, read(t, page)) {
			t.Run(strings.TrimSuffix(filepath.Base(page), ".md")+"/"+b.heading, func(t *testing.T) {
				want, err := b.render(ran.output(t, b.command))
				switch {
				case err != nil:
					t.Errorf("%s: %v", b.command, err)
				case *update:
					rewrite(t, page, i, want)
				case b.body != want:
					t.Errorf("%s is outdated; run make suite NAME=tables FLAGS=-update RUN=%s (-page +command):\n%s",
						page, t.Name(), cmp.Diff(b.body, want))
				}
			})
		}
	}
	if len(ran) == 0 {
		t.Error("no block was selected")
	}
}

// rewrite replaces the body of a page's i-th block. It reads the page again, since a command can take
// minutes, in which its author may have edited the text.
func rewrite(t *testing.T, page string, i int, body string) {
	text := read(t, page)
	b := blocksOf(t, text)[i]
	text = text[:b.offset] + body + text[b.offset+len(b.body):]
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// commands has the outcome of each command that has run, so that none runs twice.
type commands map[string]outcome

type outcome struct {
	stdout string
	err    error
}

func (c commands) output(t *testing.T, command string) string {
	if _, ok := c[command]; !ok {
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
		cmd.Dir, cmd.Stderr = root, &stderr
		stdout, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("%s: %w\n%s%s", command, err, stdout, &stderr)
		}
		c[command] = outcome{string(stdout), err}
	}
	if err := c[command].err; err != nil {
		t.Fatal(err)
	}
	return c[command].stdout
}
