package fleet

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// building keeps two tests from building the release at once.
var building sync.Mutex //nolint:gochecknoglobals // the build is shared by all tests

// Released returns the binary of the last release. Its directory is named after the commit, and has the
// source in src. It builds the release if this clone has not done so yet.
func Released(t *testing.T) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	script := exec.CommandContext(t.Context(), filepath.Join(checkout(t), "scripts", "released.sh"))
	script.Stderr = os.Stderr
	dir, err := script.Output()
	if err != nil {
		t.Fatalf("building the last release: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "subak")
}

func checkout(t *testing.T) string {
	t.Helper()
	dir, err := exec.CommandContext(t.Context(), "git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Fatalf("the last release needs a clone of the repository: %v", err)
	}
	return strings.TrimSpace(string(dir))
}
