//go:build unix

package httpclient

import (
	"errors"
	"syscall"
)

const supported = true

// nothingToRead reports whether a non-blocking socket is open and empty. Otherwise it may consume a
// byte, so the socket must be closed.
func nothingToRead(fd uintptr) bool {
	var b [1]byte
	_, err := syscall.Read(int(fd), b[:])
	return errors.Is(err, syscall.EAGAIN)
}

// writeNow returns how much of p a non-blocking socket has accepted.
func writeNow(fd uintptr, p []byte) int {
	n, _ := syscall.Write(int(fd), p) // a lasting error recurs when the rest is written
	return max(n, 0)
}
