//go:build !linux || !(amd64 || arm64)

package gossip

import "net"

// directUDP returns the socket itself on this platform.
func directUDP(socket *net.UDPConn) datagramConn { return socket }

func unreadBytes(*net.UDPConn) int { return 0 }
