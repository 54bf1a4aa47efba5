//go:build !amd64 && !arm64

package prefetch

import "unsafe"

// Line does nothing here.
func Line(unsafe.Pointer) {}

// Span does nothing here.
func Span(unsafe.Pointer, int, int) {}
