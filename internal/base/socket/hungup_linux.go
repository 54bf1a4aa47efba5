package socket

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// HungUp reports whether the peer has closed its sending half or reset the connection, even if some
// of its bytes are still unread. It does not block, and may be called during a read. A wrapper of a
// socket supports it with a method of the same name.
func HungUp(c net.Conn) (hungUp bool) {
	switch c := c.(type) {
	case interface{ HungUp() bool }:
		return c.HungUp()
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // fails only after Close
				events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
				for _, err := unix.Poll(events, 0); err == unix.EINTR; { //nolint:errorlint // an Errno is never wrapped here
					_, err = unix.Poll(events, 0)
				}
				hungUp = events[0].Revents != 0
			})
		}
	}
	return hungUp
}
