//go:build !linux || !(amd64 || arm64) || race

package socket

import "net"

// Direct returns l unchanged on this platform, and under the race detector, which relies on package
// net's system calls to order a write before its read.
func Direct(l net.Listener) net.Listener { return l }

// DirectConn returns c unchanged, like Direct.
func DirectConn(c net.Conn) net.Conn { return c }
