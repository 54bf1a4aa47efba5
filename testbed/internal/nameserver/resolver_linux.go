package nameserver

import (
	"os"
	"path/filepath"
	"syscall"
)

// UseFirstHost points the resolver at the first host of each network of package wan. Call it after
// wan.Isolate, so that only the tests' mount namespace is affected.
func UseFirstHost() error {
	dir, err := os.MkdirTemp("", "sbk")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the mount keeps the file
	file := filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(file, []byte("nameserver 10.77.0.1\n"), 0o600); err != nil {
		return err
	}
	return syscall.Mount(file, "/etc/resolv.conf", "", syscall.MS_BIND, "")
}
