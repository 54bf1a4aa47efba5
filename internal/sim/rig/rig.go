// Package rig runs real processes for the demo, the testbed, the benchmark and the tests.
//
// A [Rig] puts each [Process] in its own process group, so that Ctrl-C reaches only the parent, and
// has the kernel kill it when the parent exits. The kernel ties that signal to the thread that
// started the child, so one goroutine locked to its thread starts all children. A child started by
// [Launch.Start] lacks this protection: the caller must provide another, such as a pid namespace.
//
// A [Node] is one subak node across all its restarts, and a [Cluster] is a set of nodes with a
// generated configuration. The end of each child's output is kept in memory, and a node's entire
// output in a file.
//
// All methods may be called from several goroutines at once. [Rig.Close] leaves no process,
// goroutine, file or file descriptor behind.
//
// # Files
//
//   - rig.go, process.go, tail.go: starting, signalling and stopping children, and their logs.
//   - build.go, ports.go: building the binary, and finding free ports.
//   - node.go, cluster*.go: nodes and clusters, their configuration, readiness and changes.
//   - capacity.go, priority_*.go: measuring the machine and raising process priority, so that a
//     slow or busy machine does not change a verdict.
package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
)

// Rig is a temporary directory and the processes that use it.
type Rig struct {
	Dir string

	starts chan func()
	done   chan struct{}

	mu    sync.Mutex // guards what follows
	all   []*Process
	nodes []*Node
}

// New returns a rig without children. The caller must close it. The name of its directory
// begins with prefix, which should be short: the path of a unix socket has 107 bytes at most.
func New(prefix string) (*Rig, error) {
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		return nil, err
	}
	r := &Rig{Dir: dir, starts: make(chan func()), done: make(chan struct{})}
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		defer close(r.done)
		for f := range r.starts {
			f()
		}
	}()
	return r, nil
}

// Write puts a file into the directory and returns its path.
func (r *Rig) Write(name, text string) (path string, err error) {
	path = filepath.Join(r.Dir, name)
	return path, os.WriteFile(path, []byte(text), 0o600)
}

// Keep copies the files of the directory, such as logs and configurations, into dir.
func (r *Rig) Keep(dir string) error {
	files, err := os.ReadDir(r.Dir)
	errs := []error{err, os.MkdirAll(dir, 0o700)}
	for _, f := range files {
		if f.Type().IsRegular() {
			text, err := os.ReadFile(filepath.Join(r.Dir, f.Name()))
			errs = append(errs, err, os.WriteFile(filepath.Join(dir, f.Name()), text, 0o600))
		}
	}
	return errors.Join(errs...)
}

// Launch describes a process to start.
type Launch struct {
	// Name is for messages, such as "node ams". Required, as is Path.
	Name string
	Path string
	Args []string
	// Env is the child's entire environment; nil inherits that of this process.
	Env []string
	// Dir is the child's working directory; empty inherits that of this process.
	Dir string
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
func (r *Rig) Start(l Launch) (*Process, error) {
	p := &Process{name: l.Name, done: make(chan struct{})}
	p.cmd = exec.Command(l.Path, l.Args...)
	p.cmd.Env, p.cmd.Dir = l.Env, l.Dir
	p.cmd.SysProcAttr = attributes(l.Start == nil)
	// A grandchild that keeps the log open must not block Wait.
	p.cmd.WaitDelay = time.Second
	if err := r.start(p, l); err != nil {
		return nil, fmt.Errorf("start %s: %w", l.Name, errors.Join(err, p.log.close()))
	}
	p.began = time.Now()
	go p.wait()
	r.mu.Lock()
	r.all = append(r.all, p)
	r.mu.Unlock()
	return p, nil
}

// StartAndReadLine starts a child and waits for the first line of its standard output, such as its
// address.
func (r *Rig) StartAndReadLine(ctx context.Context, l Launch) (p *Process, line string, err error) {
	out := &tail{}
	l.Stdout = out
	if p, err = r.Start(l); err != nil {
		return nil, "", err
	}
	err = p.Await(ctx, "its first line", func() (complete bool) {
		line, complete = out.first()
		return complete
	})
	return p, line, err
}

// Pipe starts a child and returns pipes to its standard input and output. The child inherits
// standard error.
func (r *Rig) Pipe(l Launch) (in io.WriteCloser, out io.Reader, err error) {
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
	_, err = r.Start(l)
	return in, out, err
}

func (r *Rig) start(p *Process, l Launch) error {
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
	r.starts <- func() { started <- p.cmd.Start() }
	return <-started
}

// Close stops all children at once (see [Process.Stop]) and removes the directory. Nothing may
// be started afterwards.
func (r *Rig) Close(grace time.Duration) {
	r.mu.Lock()
	all, nodes := r.all, r.nodes
	r.mu.Unlock()
	var wg sync.WaitGroup
	for _, p := range all {
		wg.Go(func() { p.Stop(grace) })
	}
	wg.Wait()
	for _, n := range nodes {
		n.Admin.Close()
		n.web.CloseIdleConnections()
	}
	close(r.starts)
	<-r.done
	_ = os.RemoveAll(r.Dir) // a leftover temporary directory is harmless
}

// CleanEnv returns this process's environment without the variables that would override a node's
// configuration file (SUBAK_*) or its garbage collector tuning (GOGC).
func CleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SUBAK_") || strings.HasPrefix(v, "GOGC=") })
}

// Sleep waits for d. If ctx ends first, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	clock.Sleep(ctx, d)
	return context.Cause(ctx)
}

// Await polls holds at the given interval until it returns true. If ctx ends first, Await returns
// the cause.
func Await(ctx context.Context, every time.Duration, holds func() bool) error {
	for !holds() {
		if err := Sleep(ctx, every); err != nil {
			return err
		}
	}
	return nil
}

// Every calls f immediately and then once per period, until ctx ends or f fails. It returns the
// error of f or the context's cause.
func Every(ctx context.Context, period time.Duration, f func() error) error {
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for ctx.Err() == nil {
		if err := f(); err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
