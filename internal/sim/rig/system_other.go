//go:build !linux

package rig

import "syscall"

// attributes gives a child its own process group. These systems have no parent-death signal, so
// children keep running if the parent gets SIGKILL.
func attributes(bool) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// awaitStopped does not wait on these systems; sending the signal must suffice.
func (p *Process) awaitStopped() error { return nil }
