//go:build !linux

package socket

import "net"

// HungUp is always false for a socket on this platform.
func HungUp(c net.Conn) bool {
	simulated, ok := c.(interface{ HungUp() bool })
	return ok && simulated.HungUp()
}

// Readable is always false on this platform.
func Readable(net.Conn) bool { return false }
