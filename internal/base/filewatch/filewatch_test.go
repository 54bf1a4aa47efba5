package filewatch

import (
	"os/exec"
	"path/filepath"
	"testing"
)

func TestEachChangeIsReportedOnce(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps []string // shell commands, each followed by one poll
		want  int
	}{
		{"nothing", nil, 0},
		{"touched", []string{"touch f"}, 0},
		{"written in place", []string{"echo b >f"}, 1},
		{"same size and time", []string{"touch -r f t; echo b >f; touch -r t f"}, 1},
		{"written slowly", []string{": >f", "echo b >>f", "echo c >>f"}, 1},
		{"renamed into place", []string{"echo b >n; mv n f"}, 1},
		{"saved by an editor", []string{"mv f f~", "echo b >f"}, 1},
		{"saved unchanged", []string{"mv f f~", "echo a >f"}, 0},
		{"parent link swapped", []string{"mkdir v2; echo b >v2/f; ln -sfn v2 data; rm -r v1"}, 1},
		{"parent link swapped, same content", []string{"cp -r v1 v2; ln -sfn v2 data"}, 0},
		{"two files in a row", []string{"echo b >f", "echo b >g"}, 1},
		{"changed and restored", []string{"echo b >f", ":", "echo a >f"}, 2},
		{"deleted", []string{"rm f"}, 1},
		{"replaced by a pipe", []string{"rm f; mkfifo f"}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			sh := func(line string) {
				cmd := exec.Command("sh", "-ec", line)
				cmd.Dir = dir
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", line, err, out)
				}
			}
			sh("mkdir v1; echo a >v1/f; ln -s v1 data; ln -s data/f f; echo a >g")
			s := New(filepath.Join(dir, "f"), filepath.Join(dir, "g"))
			got := 0
			for look := range len(c.steps) + 4 {
				if look < len(c.steps) {
					sh(c.steps[look])
				}
				if s.Changed() {
					got++
				}
			}
			if got != c.want {
				t.Errorf("%d changes, want %d", got, c.want)
			}
		})
	}
}
