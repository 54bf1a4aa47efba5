//go:build unix

package atomicfile

import (
	"os"
	"syscall"
)

func copyOwner(path string, from os.FileInfo) error {
	stat, ok := from.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return os.Chown(path, int(stat.Uid), int(stat.Gid))
}
