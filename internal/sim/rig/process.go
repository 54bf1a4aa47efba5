package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sort"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// Process is one child process.
type Process struct {
	name          string
	cmd           *exec.Cmd
	log           tail
	began         time.Time
	stopRequested atomic.Bool   // set by Kill and Stop
	done          chan struct{} // closed when it has ended and been waited for
	err           error         // valid after done, as is endedAt
	endedAt       time.Time

	mu sync.Mutex // guards pauseToggles
	// pauseToggles holds the times at which the process was paused and resumed, alternately.
	pauseToggles []time.Time
}

func (p *Process) wait() {
	p.err = p.cmd.Wait()
	p.endedAt = time.Now()
	_ = p.log.close() // the error is ignored, because the end of the log is also kept in memory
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

// Wait waits until the child ends, and returns its exit code, or -1 if a signal ended it.
func (p *Process) Wait() int {
	<-p.done
	return p.cmd.ProcessState.ExitCode()
}

// RanAt reports whether the child was running at the given time: started, not exited and not
// paused.
func (p *Process) RanAt(at time.Time) bool {
	if gone, _ := p.Ended(); at.Before(p.began) || gone && !at.Before(p.endedAt) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return sort.Search(len(p.pauseToggles), func(i int) bool { return p.pauseToggles[i].After(at) })%2 == 0
}

// The poll interval and timeout of [Process.Await]. Only a hung child should reach the timeout.
const (
	awaitInterval = 5 * time.Millisecond
	awaitTimeout  = time.Minute
)

// Await polls until holds returns true. what describes the condition in errors. It fails if the
// child exits, ctx ends or a minute passes.
func (p *Process) Await(ctx context.Context, what string, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	for !holds() {
		if gone, _ := p.Ended(); gone {
			return p.Failure()
		}
		if err := Sleep(ctx, awaitInterval); err != nil {
			return fmt.Errorf("%s: gave up waiting for %s: %w; its last lines:\n%s", p.name, what, err, p.Last(15))
		}
	}
	return nil
}

// Kill sends SIGKILL and waits for the child to exit.
func (p *Process) Kill() {
	p.stopRequested.Store(true)
	_ = p.cmd.Process.Kill() // it may have exited already
	<-p.done
}

// Stop sends SIGTERM, resumes a paused child and waits for it to exit. It reports whether the
// child had to be killed after the grace period.
func (p *Process) Stop(grace time.Duration) (killed bool) {
	p.stopRequested.Store(true)
	_ = p.Signal(syscall.SIGTERM) // it may have exited already
	_ = p.Resume()

	select {
	case <-p.done:
		return false
	case <-time.After(grace):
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

// Failure returns an error that describes an unexpected exit of the child, including its last log
// lines.
func (p *Process) Failure() error {
	_, err := p.Ended()
	if err == nil {
		err = errors.New("ended")
	}
	return fmt.Errorf("%s: %w; its last lines:\n%s", p.name, err, p.log.last(15))
}

// Last returns the last n lines of the child's log, indented. If the child has panicked, it returns
// the first n lines of the panic instead, because they show the cause.
func (p *Process) Last(n int) string { return p.log.last(n) }

// Pause stops every thread of the child (SIGSTOP), and returns when they are
// stopped. It fails when the child has ended.
func (p *Process) Pause() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.pausedLocked() {
		p.pauseToggles = append(p.pauseToggles, time.Now())
	}
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return p.awaitStopped()
}

// Resume ends a pause. It does nothing to a child that is not paused.
func (p *Process) Resume() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.pausedLocked() {
		return nil
	}
	p.pauseToggles = append(p.pauseToggles, time.Now())
	return p.Signal(syscall.SIGCONT)
}

func (p *Process) pausedLocked() bool { return len(p.pauseToggles)%2 == 1 }

// Usage is a child's memory and CPU use.
type Usage struct {
	RSS int64 // bytes
	CPU int64 // ns of CPU time since it started, in steps of 10 ms
}

// Usage reads the child's memory and CPU use from /proc. It fails if the child has exited.
func (p *Process) Usage() (Usage, error) {
	if gone, _ := p.Ended(); gone {
		return Usage{}, fmt.Errorf("usage of %s: it has ended", p.name)
	}
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		return Usage{}, fmt.Errorf("usage of %s: %w", p.name, err)
	}
	stat, err := proc.Stat()
	if err != nil {
		return Usage{}, fmt.Errorf("usage of %s: %w", p.name, err)
	}
	if stat.VSize == 0 { // an exiting process releases its memory before it can be waited for
		return Usage{}, fmt.Errorf("usage of %s: it is exiting", p.name)
	}
	return Usage{RSS: int64(stat.ResidentMemory()), CPU: int64(stat.CPUTime() * 1e9)}, nil
}
