package state

import (
	"os"
	"path/filepath"
)

// Exists reports whether a node has saved its state in a directory, even if the state file has since been
// lost or set aside. It changes nothing there.
func Exists(dir string) bool {
	for _, name := range []string{fileName, spareName, lockName} {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && info.Size() > 0 {
			return true
		}
	}
	return false
}
