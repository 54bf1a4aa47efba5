package rig

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// attributes gives a child its own process group. If bound is set, the kernel kills the child when
// the thread that started it exits.
func attributes(bound bool) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Setpgid: true}
	if bound {
		a.Pdeathsig = syscall.SIGKILL
	}
	return a
}

// awaitStopped waits until every thread of the child is stopped or the child has exited. It does
// not consume the child's wait status (WNOWAIT), so that exec.Cmd.Wait still sees an exit.
func (p *Process) awaitStopped() error {
	for {
		err := unix.Waitid(unix.P_PID, p.PID(), nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
		switch {
		case err == nil, errors.Is(err, unix.ECHILD): // ECHILD: already exited and reaped
			return nil
		case !errors.Is(err, unix.EINTR):
			return fmt.Errorf("wait for the stop of %s: %w", p.name, err)
		}
	}
}
