//go:build !unix

package socket

// NoWait reports whether this platform has ReadNow and WriteNow.
const NoWait = false

// ReadNow reads nothing on this platform.
func ReadNow(uintptr, []byte) (n int, empty bool) { return 0, false }

// WriteNow writes nothing on this platform.
func WriteNow(uintptr, []byte) int { return 0 }
