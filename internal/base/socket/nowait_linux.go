//go:build (amd64 || arm64) && !race

package socket

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// NoWait reports whether this platform has ReadNow and WriteNow.
const NoWait = true

// ReadNow reads from a non-blocking socket. It returns 0 and false if the socket is closed or has failed.
func ReadNow(fd uintptr, p []byte) (n int, empty bool) {
	c := call{bytes: p}
	c.receive(fd)
	return c.n, c.errno == syscall.EAGAIN
}

// WriteNow returns how much of p a non-blocking socket has accepted, which is 0 after an error.
func WriteNow(fd uintptr, p []byte) int {
	c := call{bytes: p}
	c.once(unix.SYS_SENDTO, fd, unix.MSG_NOSIGNAL)
	return c.n
}
