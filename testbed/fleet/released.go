package fleet

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Releases returns the binaries of all released commits, oldest first. The directory of each is named
// after its commit. It builds the releases if this clone has not done so yet.
func Releases(t *testing.T) (binaries []string) {
	t.Helper()
	script := exec.CommandContext(t.Context(), "bash", "-c", `"$(git rev-parse --show-toplevel)/scripts/released.sh"`)
	dirs, err := script.Output()
	if err != nil {
		t.Fatalf("building the releases: %v", err)
	}
	for dir := range strings.Lines(string(dirs)) {
		binaries = append(binaries, filepath.Join(strings.TrimSpace(dir), "subak"))
	}
	return binaries
}

// Released returns the one of [Releases] whose commit ID begins with commit.
func Released(t *testing.T, commit string) string {
	t.Helper()
	binaries := Releases(t)
	for _, binary := range binaries {
		if strings.HasPrefix(filepath.Base(filepath.Dir(binary)), commit) {
			return binary
		}
	}
	t.Fatalf("%s is not among %s", commit, binaries)
	return ""
}
