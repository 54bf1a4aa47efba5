//go:build amd64 || arm64

package prefetch

import "unsafe"

// Line loads the cache line of an address.
//
//go:noescape
func Line(at unsafe.Pointer)

// Span loads a line for every 64 bytes of size, from an offset on.
//
//go:noescape
func Span(base unsafe.Pointer, offset, size int)
