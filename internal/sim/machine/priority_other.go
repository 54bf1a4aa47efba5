//go:build !linux

package machine

// Favour does nothing here.
func RaisePriority() (restore func()) { return func() {} }
