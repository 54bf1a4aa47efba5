//go:build unix && (!linux || !(amd64 || arm64) || race)

package socket

import (
	"errors"
	"syscall"
)

// NoWait reports whether this platform has Empty and WriteNow.
const NoWait = true

// Empty reports whether a non-blocking socket is open and has nothing to read. It may consume a byte.
func Empty(fd uintptr) bool {
	_, err := syscall.Read(int(fd), make([]byte, 1))
	return errors.Is(err, syscall.EAGAIN)
}

// WriteNow returns how much of p a non-blocking socket has accepted, which is 0 after an error.
func WriteNow(fd uintptr, p []byte) int {
	n, _ := syscall.Write(int(fd), p)
	return max(n, 0)
}
