//go:build !unix

package socket

// NoWait reports whether this platform has Empty and WriteNow.
const NoWait = false

// Empty is always false on this platform.
func Empty(uintptr) bool { return false }

// WriteNow writes nothing on this platform.
func WriteNow(uintptr, []byte) int { return 0 }
