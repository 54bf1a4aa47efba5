package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestANameThatOnlyLinuxHasFailsForMacOS(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":     "module example.com/m\ngo 1.27\n",
		"a.go":       "package a\n\nfunc Size() int { return 1 }\n",
		"a_linux.go": "package a\n\nconst pageSize = 1\n",
		"a_test.go":  "package a\n\nfunc wasted() int { return pageSize - Size() }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := check("linux", "amd64", dir); err != nil {
		t.Errorf("for Linux: %v", err)
	}
	if err := check("darwin", "arm64", dir); err == nil || !strings.Contains(err.Error(), "undefined: pageSize") {
		t.Errorf("for macOS: got %v, want the undefined name", err)
	}
}
