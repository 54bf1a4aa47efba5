package doctor

import (
	"io/fs"
	"os"
)

// The permission bits of users who are neither a file's owner nor in its group.
const (
	othersRead  fs.FileMode = 0o004
	othersWrite fs.FileMode = 0o002
)

// checkPermissions warns about key and token files that every local user can read or replace. Group
// access is allowed, because the deb and rpm packages grant the node access through a group. A file
// is reported even if its directory is private, because the file keeps its mode when it is copied
// to other nodes.
func (x *examination) checkPermissions() {
	for _, f := range x.cfg.GuardedFiles() {
		info, err := os.Stat(f.Path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		fix := "run chmod o-rw " + f.Path + ", and let the node's user read it as its owner or group; for a Kubernetes Secret, set defaultMode: 0440 and fsGroup"
		switch mode := info.Mode().Perm(); {
		case mode&othersWrite != 0:
			x.warn("secrets", fix, "every local user can change %s (mode %04o), which has %s", f.Path, mode, f.Holds)
		case mode&othersRead != 0 && !f.Public:
			x.warn("secrets", fix, "every local user can read %s (mode %04o), which has %s", f.Path, mode, f.Holds)
		}
	}
}
