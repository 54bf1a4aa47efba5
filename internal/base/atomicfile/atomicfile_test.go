package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOneFileThatCannotBeWrittenLeavesTheOthersAsTheyWere(t *testing.T) {
	dir := t.TempDir()
	err := Replace(File{filepath.Join(dir, "a"), nil}, File{filepath.Join(dir, "missing", "b"), nil})
	if left, _ := os.ReadDir(dir); err == nil || len(left) > 0 {
		t.Errorf("err %v, files %v", err, left)
	}
}

func TestAFailedPublishKeepsTheOldFileAndLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "weights.conf")
	if err := Publish(path, Bytes([]byte("old"))); err != nil {
		t.Fatal(err)
	}
	err := Publish(path, func(w io.Writer) error {
		fmt.Fprint(w, "half")
		return io.ErrUnexpectedEOF
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v, want the cause and the path", err)
	}
	data, _ := os.ReadFile(path)
	left, _ := os.ReadDir(dir)
	if info, _ := os.Stat(path); string(data) != "old" || len(left) != 1 || info.Mode() != 0o644 {
		t.Errorf("content %q, mode %v, files %v", data, info.Mode(), left)
	}
}
