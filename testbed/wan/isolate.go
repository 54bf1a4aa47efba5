//go:build linux

package wan

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// The program re-executes itself in stages, which stageVariable distinguishes. The first is the
// original process. The second is the init process of the new namespaces, which sets them up,
// forwards signals and reaps children. The third is the inner process, in which Isolate returns.
// New runs the program once more, as the switch.
const (
	stageVariable = "SUBAK_WAN_STAGE"
	stageInit     = "init"
	stageInside   = "inside"
	outcomeFD     = 3 // the init process reports the result of its setup here
	outcomeOK     = "ok"
)

const namespaces = syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID |
	syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS

// ErrNotIsolated means that the process is not running in its own namespaces.
var ErrNotIsolated = errors.New("wan: not in namespaces of its own")

// Isolate re-executes the program in new network, process, mount, IPC and host name namespaces, and
// for an unprivileged user also in a user namespace. It returns nil only in the inner process. That
// process runs as root, with its own /proc and a network that has only loopback. It inherits the
// file system, working directory, arguments, environment and standard streams.
//
// On success, Isolate never returns in the calling process. That process forwards HUP, INT, QUIT,
// TERM, USR1 and USR2, waits, and exits with the status of the inner process (128 + n for a death
// by signal n). If it is killed, the kernel kills all processes in the namespaces.
//
// On an error, the process continues unchanged. Call Isolate once, first in main or TestMain,
// before any goroutine starts.
func Isolate() error {
	switch os.Getenv(stageVariable) {
	case stageInit:
		os.Exit(runInit())
	case stageSwitch:
		os.Exit(runSwitch())
	case stageInside:
		if os.Getppid() != 1 {
			return fmt.Errorf("%w: %s is set from outside", ErrNotIsolated, stageVariable)
		}
		return errors.Join(os.Unsetenv(stageVariable), os.Setenv(readyVariable, strconv.Itoa(os.Getpid())))
	}
	// A child's Pdeathsig fires when the thread that started it exits, so that thread must stay
	// alive.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	signals := passedOn()
	defer signal.Stop(signals)
	user := os.Geteuid() != 0
	child, err := startInit(user)
	if errors.Is(err, unix.EPERM) && !user {
		// This is root without permission to create namespaces, as in an unprivileged container.
		// Retry with a user namespace.
		child, err = startInit(true)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotIsolated, err)
	}
	go forward(signals, child.Process)
	os.Exit(status(child.Wait()))
	panic("unreachable")
}

// startInit starts the init of the namespaces and waits until it has set them up.
func startInit(user bool) (*exec.Cmd, error) {
	outcome, teller, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer outcome.Close()
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), stageVariable+"="+stageInit)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{teller} // becomes outcomeFD
	cmd.SysProcAttr = newNamespaces(user)
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	// In its own session, the child gets Ctrl-C only once, forwarded by this process.
	cmd.SysProcAttr.Setsid = true
	err = cmd.Start()
	teller.Close()
	if err != nil {
		return nil, fmt.Errorf("make namespaces: %w", err)
	}
	said, err := io.ReadAll(outcome)
	if err == nil && string(said) == outcomeOK {
		return cmd, nil
	}
	ended := cmd.Wait()
	if len(said) > 0 {
		return nil, errors.New(string(said))
	}
	return nil, fmt.Errorf("the first process inside ended: %w", errors.Join(err, ended))
}

// newNamespaces returns the attributes that start a process in new namespaces. If user is set, they
// include a user namespace in which the caller is root.
func newNamespaces(user bool) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Cloneflags: namespaces}
	if user {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return attr
}

// runInit runs the init process. When it exits, the kernel kills all processes in its namespace.
func runInit() int {
	unix.CloseOnExec(outcomeFD)
	outcome := os.NewFile(outcomeFD, "outcome")
	signals := passedOn()
	inner, err := setUpAndStart()
	if err != nil {
		fmt.Fprint(outcome, err)
		return 125
	}
	fmt.Fprint(outcome, outcomeOK)
	outcome.Close()
	go forward(signals, inner)
	return reap(inner.Pid)
}

func setUpAndStart() (*os.Process, error) {
	if err := setUp(); err != nil {
		return nil, err
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, stageVariable+"=") })
	inner, err := os.StartProcess("/proc/self/exe", os.Args, &os.ProcAttr{
		Env:   append(env, stageVariable+"="+stageInside),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
	})
	if err != nil {
		return nil, fmt.Errorf("run inside: %w", err)
	}
	return inner, nil
}

// setUp prepares the new namespaces, and makes all mounts private. It keeps the outer /sys, so that
// /sys/fs/cgroup stays usable.
func setUp() error {
	if err := unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount a fresh /proc (masked in plain containers): %w", err)
	}
	if err := loopbackUp(); err != nil {
		return fmt.Errorf("bring up the loopback: %w", err)
	}
	tun, err := openTUN("probe")
	if err != nil {
		return err
	}
	return unix.Close(tun)
}

// reap reaps child processes until the one with the given pid exits, and returns its exit status.
func reap(pid int) int {
	for {
		var ws unix.WaitStatus
		ended, err := unix.Wait4(-1, &ws, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 125
		case ended == pid && ws.Signaled():
			return 128 + int(ws.Signal())
		case ended == pid && ws.Exited():
			return ws.ExitStatus()
		}
	}
}

// passedOn catches the signals that are forwarded to the inner process.
func passedOn() chan os.Signal {
	c := make(chan os.Signal, 64)
	for _, s := range []os.Signal{
		unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2,
	} {
		if !signal.Ignored(s) { // a signal may be ignored, as under nohup
			signal.Notify(c, s)
		}
	}
	return c
}

func forward(signals <-chan os.Signal, p *os.Process) {
	for s := range signals {
		_ = p.Signal(s) // the process may have exited
	}
}

// status converts the error from waiting for a process to a shell-style exit status.
func status(err error) int {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case !errors.As(err, &exit):
		return 125
	case exit.ExitCode() >= 0:
		return exit.ExitCode()
	}
	return 128 + int(exit.Sys().(syscall.WaitStatus).Signal())
}
