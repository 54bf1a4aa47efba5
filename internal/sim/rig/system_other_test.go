//go:build !linux

package rig

import "syscall"

func pdeathsig(*syscall.SysProcAttr) syscall.Signal { return 0 }
