package socket

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAPathOfTheGreatestLengthWorks(t *testing.T) {
	t.Chdir(t.TempDir())
	dir := strings.Repeat("d", pathMax-2)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "s")
	l, err := Listen(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
