//go:build !linux

package socket

import (
	"net"
	"time"
)

// HungUp is always false for a socket on this platform.
func HungUp(c net.Conn) bool {
	simulated, ok := c.(interface{ HungUp() bool })
	return ok && simulated.HungUp()
}

// Readable is always false on this platform.
func Readable(net.Conn) bool { return false }

// Unread is always 0 on this platform.
func Unread(net.Conn) int { return 0 }

// RoundTrip is always 0 on this platform.
func RoundTrip(net.Conn) time.Duration { return 0 }
