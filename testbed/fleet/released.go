package fleet

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// ReleasedCommits returns the first seven digits of each released commit, oldest first.
func ReleasedCommits(t *testing.T) (commits []string) {
	t.Helper()
	list, err := os.ReadFile(filepath.Join(checkout(t), ".ci", "released"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		commits = append(commits, line[:7])
	}
	return commits
}

// building keeps two tests from building a release at once.
var building sync.Mutex //nolint:gochecknoglobals // the builds are shared by all tests

// Released returns the binary of the released commit whose ID begins with commit. Its directory is named
// after the commit, and has the source in src. It builds the release if this clone has not done so yet.
func Released(t *testing.T, commit string) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	script := exec.CommandContext(t.Context(), filepath.Join(checkout(t), "scripts", "released.sh"), commit)
	script.Stderr = os.Stderr
	dir, err := script.Output()
	if err != nil {
		t.Fatalf("building the release %s: %v", commit, err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "subak")
}

func checkout(t *testing.T) string {
	t.Helper()
	dir, err := exec.CommandContext(t.Context(), "git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Fatalf("the releases need a clone of the repository: %v", err)
	}
	return strings.TrimSpace(string(dir))
}
