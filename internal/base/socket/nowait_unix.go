//go:build unix && (!linux || !(amd64 || arm64) || race)

package socket

import (
	"errors"
	"syscall"
)

// NoWait reports whether this platform has ReadNow and WriteNow.
const NoWait = true

// ReadNow reads from a non-blocking socket. It returns 0 and false if the socket is closed or has failed.
func ReadNow(fd uintptr, p []byte) (n int, empty bool) {
	n, err := syscall.Read(int(fd), p)
	return max(n, 0), errors.Is(err, syscall.EAGAIN)
}

// WriteNow returns how much of p a non-blocking socket has accepted, which is 0 after an error.
func WriteNow(fd uintptr, p []byte) int {
	n, _ := syscall.Write(int(fd), p)
	return max(n, 0)
}
