//go:build !linux

package rig

// RaisePriority does nothing on systems other than Linux.
func RaisePriority() (restore func()) { return func() {} }
