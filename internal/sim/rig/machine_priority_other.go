//go:build !linux

package rig

// Favour does nothing here.
func RaisePriority() (restore func()) { return func() {} }
