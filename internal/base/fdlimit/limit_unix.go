//go:build unix

package fdlimit

import "syscall"

// Limit returns the maximum number of open descriptors. It queries the OS each time, because an
// operator can raise the limit of a running process.
func Limit() uint64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return unlimited
	}
	return uint64(limit.Cur) //nolint:unconvert // signed on some systems
}
