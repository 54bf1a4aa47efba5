//go:build (amd64 || arm64) && !race

package socket

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// NoWait reports whether this platform has Empty and WriteNow.
const NoWait = true

// Empty reports whether a non-blocking socket is open and has nothing to read. It may consume a byte.
func Empty(fd uintptr) bool {
	c := call{bytes: make([]byte, 1)}
	c.receive(fd)
	return c.errno == syscall.EAGAIN
}

// WriteNow returns how much of p a non-blocking socket has accepted, which is 0 after an error.
func WriteNow(fd uintptr, p []byte) int {
	c := call{bytes: p}
	c.once(unix.SYS_SENDTO, fd, unix.MSG_NOSIGNAL)
	return c.n
}
