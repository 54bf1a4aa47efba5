//go:build linux || darwin || freebsd

package accesslog

import (
	"os"
	"syscall"
)

// diskSpace returns the free bytes and the size of the file system that holds f. Both are 0 if they
// are unknown.
func diskSpace(f *os.File) (free, size int64) {
	var s syscall.Statfs_t
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Fstatfs(int(fd), &s) }) // a failure leaves s zero
	}
	return int64(s.Bavail) * int64(s.Bsize), int64(s.Blocks) * int64(s.Bsize) //nolint:unconvert // the types differ between systems
}
