package manual

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheIndexListsEveryDecisionRecord(t *testing.T) {
	index := read(t, docs+"internals/adr/README.md")
	for _, path := range glob(t, docs+"internals/adr/[0-9]*.md") {
		heading, _, _ := strings.Cut(read(t, path), "\n")
		if entry := fmt.Sprintf("* [%s](%s)\n", strings.TrimPrefix(heading, "# "), filepath.Base(path)); !strings.Contains(index, entry) {
			t.Errorf("docs/internals/adr/README.md lacks the line\n%s", entry)
		}
	}
}
