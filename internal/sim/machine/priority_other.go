//go:build !linux

package machine

// Favour does nothing here.
func Favour() (restore func()) { return func() {} }
