//go:build amd64 || arm64

package prefetch

import "unsafe"

// Line loads the cache line of an address.
//
//go:noescape
func Line(at unsafe.Pointer)

// Span prefetches the size bytes that start at base+offset, one cache line for every 64 bytes.
//
//go:noescape
func Span(base unsafe.Pointer, offset, size int)
