//go:build api

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

var (
	goProgram = regexp.MustCompile(`(?m)^package main$`)
	indented  = regexp.MustCompile(`(?m)^\n((?:    .*\n)+)`)
)

// excerptsFile declares the names that the manual's excerpts of Go code take from their surroundings.
const excerptsFile = `package excerpts

import (
	"context"
	"os"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
)

var (
	ctx                  context.Context
	node                 *subak.Node
	class, calls, tokens *limit.Class
	account              string
	callModel            func(context.Context) struct{ Usage struct{ TotalTokens int64 } }
	_, _                 = os.Getenv, keylimit.Call{}
)
`

// The programs of the released manual must work, unchanged, when they are built with this tree.
func TestTheGoCodeOfTheReleasedManualStillWorks(t *testing.T) {
	source := filepath.Join(filepath.Dir(fleet.Released(t)), "src")
	programs, excerpts := 0, []string(nil)
	for _, path := range slices.Concat(glob(t, source+"/README.md"), glob(t, source+"/docs/*.md"), glob(t, source+"/docs/*/*.md")) {
		if filepath.Base(filepath.Dir(path)) == "internals" {
			continue
		}
		page := read(t, path)
		excerpts = append(excerpts, goExcerpts(page)...)
		if goProgram.MatchString(page) {
			programs++
			t.Run(filepath.Base(path), func(t *testing.T) { follow(t, page) })
		}
	}
	t.Logf("%d pages with programs, and %d excerpts", programs, len(excerpts))
	if programs == 0 || len(excerpts) == 0 {
		t.Fatalf("the manual in %s seems to have no Go code", source)
	}
	t.Run("excerpts", func(t *testing.T) {
		runGo(t, "build", "excerpts.go", excerptsFile+strings.Join(excerpts, ""))
	})
	// The reference of the library links to these examples. go test compares their output.
	t.Run("example_test.go", func(t *testing.T) {
		out := runGo(t, "test -v", "example_test.go", read(t, source+"/example_test.go"))
		if !strings.Contains(out, "--- PASS: Example") {
			t.Errorf("no example has run:\n%s", out)
		}
	})
}

// goExcerpts returns a declaration for each block of a page that is Go code but not a whole file: either
// statements, or fields of a subak.Config.
func goExcerpts(page string) (declarations []string) {
	var blocks []string
	for _, block := range fenced.FindAllStringSubmatch(page, -1) {
		if block[1] == "go" && !goProgram.MatchString(block[2]) {
			blocks = append(blocks, block[2])
		}
	}
	for _, block := range indented.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		blocks = append(blocks, block[1])
	}
	for _, block := range blocks {
		switch {
		case strings.Contains(block, "err := "):
			declarations = append(declarations, "func _() error {\n"+block+"return nil\n}\n")
		case strings.Contains(block, ": subak."):
			declarations = append(declarations, "var _ = subak.Config{\n"+block+"}\n")
		}
	}
	return declarations
}

// runGo runs a go command on one file, and returns its output.
func runGo(t *testing.T, command, name, text string) string {
	r := newReader(t, "")
	if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := r.run(step{command: "go " + command + " " + name})
	if err != nil {
		t.Fatal(err)
	}
	return out
}
