//go:build !unix

package fdlimit

// Limit returns how many descriptors the process may have.
func Limit() uint64 { return unlimited }
