package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const backedUpNode = `cluster: {name: shop, single: true}
nodes: [{name: ams}]
gossip: {listen: "127.0.0.1:0"}
key_limits: [{name: per-key, per: {header: X-Key}, limit: 3/month}]
listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true}}]
`

func TestSnapshotSaveOverwritesOnlySnapshotsAndEmptyFiles(t *testing.T) {
	t.Parallel()
	node, path := launch(t, backedUpNode), filepath.Join(t.TempDir(), "file")
	saved := savedBy(t, node)
	for content, replaced := range map[string]bool{backedUpNode: false, "\x1f\x8bpacked": false, "": true, saved: true, saved[:30]: true} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		out, want := node.pipe("", "snapshot", "save", path), "refusing to overwrite"
		if replaced {
			want = "exit 0"
		}
		if after, _ := os.ReadFile(path); (string(after) != content) != replaced || !strings.Contains(out, want) {
			t.Errorf("a file with %.20q now has %.20q; want %q in: %s", content, after, want, out)
		}
	}
}

func savedBy(t *testing.T, node *process) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup.snap")
	out := node.pipe("", "snapshot", "save", path)
	saved, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err, out)
	}
	return string(saved)
}

func TestSnapshotRestoreReadsAPipe(t *testing.T) {
	t.Parallel()
	old, node := launch(t, backedUpNode), launch(t, backedUpNode)
	if out := old.pipe("abuser", "key", "block", "per-key", "-"); !strings.HasPrefix(out, "exit 0") {
		t.Fatal(out)
	}
	saved := savedBy(t, old)
	for _, step := range []struct {
		input, want string
		blocked     bool
	}{
		{saved[:len(saved)-1], "standard input: the snapshot is truncated", false},
		{saved, "restored standard input", true},
	} {
		if out := node.pipe(step.input, "snapshot", "restore", "-"); !strings.Contains(out, step.want) {
			t.Errorf("want %q in: %s", step.want, out)
		}
		if out := node.pipe("abuser", "key", "show", "per-key", "-"); strings.Contains(out, "blocked") != step.blocked {
			t.Errorf("after %q: %s", step.want, out)
		}
	}
	if _, _, err := verifiedContent(&program{}, "a pipe", strings.NewReader(saved), 100); err == nil || !strings.Contains(err.Error(), "at most 100 B") {
		t.Errorf("a snapshot above the limit: %v", err)
	}
}
