package child

import "syscall"

// attributes gives a child its own process group. If bound, it dies with the starting thread.
func attributes(bound bool) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Setpgid: true}
	if bound {
		a.Pdeathsig = syscall.SIGKILL
	}
	return a
}
