//go:build !linux

package socket

import "net"

// HungUp is always false for a socket on this platform.
func HungUp(c net.Conn) bool {
	wrapper, ok := c.(interface{ HungUp() bool })
	return ok && wrapper.HungUp()
}
