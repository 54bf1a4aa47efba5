//go:build !linux || !(amd64 || arm64) || race

package socket

import "net"

// Direct returns the listener itself on this platform, and under the race detector. That learns
// from the system calls of package net that a write comes before its read.
func Direct(l net.Listener) net.Listener { return l }
