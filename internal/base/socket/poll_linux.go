package socket

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// These functions do not block, and may be called during a read.

// HungUp reports whether the peer has closed its sending half or reset the connection, even if some
// of its bytes are still unread. A simulated connection supports it with a method of the same name.
func HungUp(c net.Conn) bool {
	if simulated, ok := c.(interface{ HungUp() bool }); ok {
		return simulated.HungUp()
	}
	return poll(c, unix.POLLRDHUP)
}

// Readable reports whether a read would return at once.
func Readable(c net.Conn) bool { return poll(c, unix.POLLIN) }

func poll(c net.Conn, event int16) bool {
	if direct, ok := c.(interface{ plain() net.Conn }); ok {
		c = direct.plain()
	}
	events := []unix.PollFd{{Events: event}}
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // fails only after Close
				events[0].Fd = int32(fd)
				for err = unix.EINTR; errors.Is(err, unix.EINTR); {
					_, err = unix.Poll(events, 0)
				}
			})
		}
	}
	return events[0].Revents != 0
}
