//go:build !linux || !(amd64 || arm64)

package udp

import "net"

// Direct returns the socket itself on this platform.
func Direct(socket *net.UDPConn) Conn { return socket }
