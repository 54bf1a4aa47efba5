package socket

import (
	"errors"
	"net"
	"syscall"
	"time"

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

// Unread returns the number of bytes that have arrived and have not been read, or 0 if that is unknown.
func Unread(c net.Conn) (bytes int) {
	control(c, func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) })
	return bytes
}

// RoundTrip returns TCP's estimate of the round-trip time, or 0 if there is none.
func RoundTrip(c net.Conn) (rtt time.Duration) {
	control(c, func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			rtt = time.Duration(info.Rtt) * time.Microsecond
		}
	})
	return rtt
}

func poll(c net.Conn, event int16) bool {
	events := []unix.PollFd{{Events: event}}
	control(c, func(fd uintptr) {
		events[0].Fd = int32(fd)
		for err := error(unix.EINTR); errors.Is(err, unix.EINTR); {
			_, err = unix.Poll(events, 0)
		}
	})
	return events[0].Revents != 0
}

// control calls f with the connection's file descriptor, if it has one.
func control(c net.Conn, f func(fd uintptr)) {
	if wrapper, ok := c.(interface{ NetConn() net.Conn }); ok {
		control(wrapper.NetConn(), f)
		return
	}
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(f) // fails only after Close
		}
	}
}
