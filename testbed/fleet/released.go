package fleet

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Released returns the binary of the released commit whose ID begins with commit. It builds the
// releases if this clone has not done so yet.
func Released(t *testing.T, commit string) string {
	t.Helper()
	script := exec.CommandContext(t.Context(), "bash", "-c", `"$(git rev-parse --show-toplevel)/scripts/released.sh"`)
	dirs, err := script.Output()
	if err != nil {
		t.Fatalf("building the releases: %v", err)
	}
	for dir := range strings.Lines(string(dirs)) {
		dir = strings.TrimSpace(dir)
		if strings.HasPrefix(filepath.Base(dir), commit) {
			return filepath.Join(dir, "subak")
		}
	}
	t.Fatalf("%s is not among %s", commit, dirs)
	return ""
}
