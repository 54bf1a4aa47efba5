// Package child builds and runs child processes that cannot outlive this one. It can kill,
// stop, pause and throttle them.
//
// A [Supervisor] puts each [Process] in its own process group, so that Ctrl-C reaches only the
// parent, and asks the kernel to kill it when the parent ends. The kernel watches the parent's
// thread, so one goroutine locked to its thread starts all children. A child started by
// [Launch.Start] lacks this protection: the caller must provide another, such as a pid
// namespace.
//
// The end of a child's output is kept in memory, and optionally all of it in a file.
//
// All methods may be called from several goroutines at once. [Supervisor.Close]
// leaves no process, no goroutine and no file descriptor.
package child

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Supervisor starts child processes and stops the remaining ones when it is closed.
type Supervisor struct {
	starts chan func()
	done   chan struct{}

	mu  sync.Mutex // guards all
	all []*Process
}

// New returns a supervisor without children. The caller must close it.
func New() *Supervisor {
	s := &Supervisor{starts: make(chan func()), done: make(chan struct{})}
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		defer close(s.done)
		for f := range s.starts {
			f()
		}
	}()
	return s
}

// Launch describes a process to start.
type Launch struct {
	// Name is for messages, such as "node ams". Required, as is Path.
	Name string
	Path string
	Args []string
	// Env is the whole environment; nil inherits it from this process.
	Env []string
	// Stdin gives the child a standard input that stays open until it stops. Otherwise it has
	// none.
	Stdin bool
	// Stdout receives the standard output; nil sends it to the log. Standard error always goes to
	// the log.
	Stdout io.Writer
	// LogFile, unless empty, is a file to which the log is appended.
	LogFile string
	// Start, if set, replaces [exec.Cmd.Start], for example to use another network namespace.
	Start func(*exec.Cmd) error
}

// Start runs a child.
func (s *Supervisor) Start(l Launch) (*Process, error) {
	p := &Process{name: l.Name, done: make(chan struct{})}
	p.cmd = exec.Command(l.Path, l.Args...)
	p.cmd.Env = l.Env
	p.cmd.SysProcAttr = attributes(l.Start == nil)
	// A grandchild that keeps the log open must not block Wait.
	p.cmd.WaitDelay = time.Second
	if err := s.start(p, l); err != nil {
		return nil, fmt.Errorf("start %s: %w", l.Name, errors.Join(err, p.log.close()))
	}
	go p.wait()
	s.mu.Lock()
	s.all = append(s.all, p)
	s.mu.Unlock()
	return p, nil
}

// Pipe starts a child and returns pipes to its standard input and output. The child inherits
// standard error.
func (s *Supervisor) Pipe(l Launch) (in io.WriteCloser, out io.Reader, err error) {
	l.Start = func(cmd *exec.Cmd) (err error) {
		cmd.Stdout, cmd.Stderr = nil, os.Stderr
		if in, err = cmd.StdinPipe(); err != nil {
			return err
		}
		if out, err = cmd.StdoutPipe(); err != nil {
			return err
		}
		return cmd.Start()
	}
	_, err = s.Start(l)
	return in, out, err
}

func (s *Supervisor) start(p *Process, l Launch) error {
	if err := p.log.open(l.LogFile); err != nil {
		return err
	}
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	if l.Stdout != nil {
		p.cmd.Stdout = l.Stdout
	}
	if l.Stdin {
		if _, err := p.cmd.StdinPipe(); err != nil {
			return err
		}
	}
	if l.Start != nil {
		return l.Start(p.cmd)
	}
	started := make(chan error)
	s.starts <- func() { started <- p.cmd.Start() }
	return <-started
}

// Close stops every child at once (see [Process.Stop]), waits for all of them,
// and ends the thread. Nothing may be started afterwards.
func (s *Supervisor) Close(grace time.Duration) {
	s.mu.Lock()
	all := s.all
	s.mu.Unlock()
	var wg sync.WaitGroup
	for _, p := range all {
		wg.Go(func() { p.Stop(grace) })
	}
	wg.Wait()
	close(s.starts)
	<-s.done
}

// CleanEnv returns the environment without the variables that start with prefix, such as those
// that would override a configuration file.
func CleanEnv(prefix string) []string {
	var env []string
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, prefix) {
			env = append(env, v)
		}
	}
	return env
}

// Process is one child.
type Process struct {
	name    string
	cmd     *exec.Cmd
	log     tail
	done    chan struct{} // closed when it has ended and been waited for
	err     error         // valid after done, as is endedAt
	endedAt time.Time

	limits sync.Mutex // held while the limit is being changed

	mu     sync.Mutex // guards what follows
	paused bool
	over   bool    // it has ended
	limit  limiter // nil without a limit on its CPU
}

func (p *Process) wait() {
	p.err = p.cmd.Wait()
	p.endedAt = time.Now()
	_ = p.log.close() // the log's tail is also in memory
	p.mu.Lock()
	last := p.limit
	p.limit, p.over = nil, true
	p.mu.Unlock()
	if last != nil {
		_ = last.lift() // a leftover empty cgroup is harmless
	}
	close(p.done)
}

// Name returns [Launch.Name].
func (p *Process) Name() string { return p.name }

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed when the child has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended reports whether the child has exited. The error is nil for exit status 0.
func (p *Process) Ended() (bool, error) {
	select {
	case <-p.done:
		return true, p.err
	default:
		return false, nil
	}
}

// EndedAt is when the child ended; the zero time if it has not.
func (p *Process) EndedAt() time.Time {
	if gone, _ := p.Ended(); !gone {
		return time.Time{}
	}
	return p.endedAt
}

// Kill sends SIGKILL and waits for the child to exit.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // it may have exited already
	<-p.done
}

// Stop sends SIGTERM, resumes a paused child and waits for it to exit. It reports whether the
// child had to be killed after the grace period.
func (p *Process) Stop(grace time.Duration) (killed bool) {
	_ = p.Signal(syscall.SIGTERM) // it may have exited already
	_ = p.Resume()
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-p.done:
		return false
	case <-timer.C:
		p.Kill()
		return true
	}
}

// Signal sends a signal. It fails when the child has ended.
func (p *Process) Signal(sig os.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil {
		return fmt.Errorf("signal %v to %s: %w", sig, p.name, err)
	}
	return nil
}

// Failure describes a child that ended when it should not have, with the last
// lines it wrote.
func (p *Process) Failure() error {
	_, err := p.Ended()
	if err == nil {
		err = errors.New("ended")
	}
	return fmt.Errorf("%s: %w; its last lines:\n%s", p.name, err, p.log.last(15))
}

// Last returns the last n lines of the log, indented. After a Go panic it returns n lines from
// the start of the panic, which are more useful.
func (p *Process) Last(n int) string { return p.log.last(n) }
