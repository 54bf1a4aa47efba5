//go:build !linux

package rig

import "syscall"

// attributes gives a child its own process group. These systems have no parent-death signal, so
// children keep running if the parent gets SIGKILL.
func attributes(bool) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// awaitStopped returns immediately on systems other than Linux, without confirming that SIGSTOP has
// taken effect.
func (p *Process) awaitStopped() error { return nil }
