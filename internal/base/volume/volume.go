// Package volume gives the file operations in a data directory a deadline, so that a disk that hangs
// looks to its callers like one that returns errors.
//
// A system call cannot be cancelled. So an operation runs on its own goroutine, and the caller only
// stops waiting for it. Such an operation is overdue, and may still take effect at any later time.
// Three properties make that no worse than an error after a rename, which callers must expect anyway:
//
//   - The operations of a [Lane] run one at a time and in order, so an old write never replaces a newer one.
//   - No operation begins while any is overdue. A hang thus delays a caller once, and uses few goroutines.
//   - [Volume.Release] keeps the directory locked until all operations have ended, so none overwrites
//     a file of the next process.
//
// All methods are safe for concurrent use. A nil *Volume or *Lane runs operations without a deadline.
package volume

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Prompt is the deadline for small files, for which the control loop may be waiting.
	Prompt = 2 * time.Second
	// Background is the deadline for files that may be large.
	Background = 10 * time.Second

	// slowMax is the longest duration of an operation on a disk that counts as slow rather than hanging.
	slowMax = 8 * time.Second
	// step is the unit in which a wait is counted.
	step = 100 * time.Millisecond
	// stepMax is the longest step that counts. A longer one shows that the process was paused or had no
	// CPU. That has delayed the operation too, and must not be blamed on the disk.
	stepMax = step * 3 / 2
	// noticeable is the wait from which [Volume.SlowSince] reports an operation.
	noticeable = 5 * step
)

var (
	// ErrOverdue means that an operation has missed its deadline, and may still take effect.
	ErrOverdue = errors.New("the disk hangs: an operation has not finished in time")
	// ErrHanging means that an operation was not begun, and so has no effect.
	ErrHanging = errors.New("the disk hangs: an earlier operation has not finished")
)

// Volume tracks the operations in one data directory.
type Volume struct {
	path   string
	before func()

	mu       sync.Mutex // guards the fields below, and those of the lanes
	changed  sync.Cond  // running has fallen or overdue has risen
	running  int        // includes the overdue operations
	overdue  int
	slowAt   time.Time
	releases []func() error // to call once nothing is running
}

// New returns the volume of the directory at path. If before is not nil, it is called at the start of
// each operation, so that a test can make the disk hang.
func New(path string, before func()) *Volume {
	v := &Volume{path: path, before: before}
	v.changed.L = &v.mu
	return v
}

// Hangs reports whether an operation is overdue.
func (v *Volume) Hangs() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.overdue > 0
}

// SlowSince reports whether an operation has kept its caller waiting noticeably since the given time.
func (v *Volume) SlowSince(t time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.slowAt.After(t)
}

// Release calls unlock once no operation is running. If the disk hangs, it returns nil at once, and
// unlock is called when the hang ends.
func (v *Volume) Release(unlock func() error) error {
	if v == nil {
		return unlock()
	}
	v.mu.Lock()
	for v.running > 0 && v.overdue == 0 {
		v.changed.Wait()
	}
	busy := v.running > 0
	if busy {
		v.releases = append(v.releases, unlock)
	}
	v.mu.Unlock()
	if busy {
		return nil
	}
	return unlock()
}

// Lane orders the operations on one set of files.
type Lane struct {
	volume   *Volume
	deadline time.Duration
	last     *operation    // nil before the first
	took     time.Duration // the duration of the last operation that has ended
}

// operation is one call of a lane's function.
type operation struct {
	done       chan struct{}
	err        error // set before done is closed
	progressed atomic.Bool
	overdue    bool // guarded by Volume.mu
}

// Lane returns a new lane, whose operations have the given deadline.
func (v *Volume) Lane(deadline time.Duration) *Lane {
	if v == nil {
		return nil
	}
	return &Lane{volume: v, deadline: deadline}
}

// Do runs f, and returns its error, [ErrOverdue] or [ErrHanging]. f may outlive the call, so it must
// share variables only with the lane's other operations. The caller may read them if the result is nil.
func (l *Lane) Do(f func() error) error {
	return l.Stream(func(func()) error { return f() })
}

// Stream is like Do for an operation of any length. Its deadline restarts whenever it calls progress.
func (l *Lane) Stream(f func(progress func()) error) error {
	if l == nil {
		return f(func() {})
	}
	op, deadline := l.begin(f)
	if op == nil {
		return fmt.Errorf("%s: %w", l.volume.path, ErrHanging)
	}
	return l.volume.await(op, deadline)
}

// Go is like Do, but does not wait for the result.
func (l *Lane) Go(f func() error) {
	if l == nil {
		_ = f()
	} else if op, deadline := l.begin(func(func()) error { return f() }); op != nil {
		go func() { _ = l.volume.await(op, deadline) }()
	}
}

// begin starts f after the lane's earlier operations, or returns nil if the disk hangs.
func (l *Lane) begin(f func(progress func()) error) (op *operation, deadline time.Duration) {
	v := l.volume
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.overdue > 0 {
		return nil, 0
	}
	deadline = l.deadline
	if l.took < slowMax { // with a fixed deadline, no operation would ever succeed on a disk that is always slow
		deadline = max(deadline, min(2*l.took, slowMax))
	}
	op, earlier := &operation{done: make(chan struct{})}, l.last
	l.last = op
	v.running++
	go func() {
		if earlier != nil {
			<-earlier.done
		}
		began := time.Now()
		if v.before != nil {
			v.before()
		}
		op.err = f(func() { op.progressed.Store(true) })
		l.end(op, time.Since(began))
	}()
	return op, deadline
}

func (l *Lane) end(op *operation, took time.Duration) {
	v := l.volume
	v.mu.Lock()
	l.took = took
	v.running--
	if op.overdue {
		v.overdue--
	}
	var releases []func() error
	if v.running == 0 {
		releases, v.releases = v.releases, nil
	}
	close(op.done)
	v.changed.Broadcast()
	v.mu.Unlock()
	for _, unlock := range releases {
		_ = unlock() // its caller has returned
	}
}

// await returns the result of op. It gives up at the deadline, or once another operation is overdue.
func (v *Volume) await(op *operation, deadline time.Duration) error {
	timer := time.NewTimer(step)
	defer timer.Stop()
	for w := (wait{}); ; {
		began := time.Now()
		select {
		case <-op.done:
			return op.err
		case <-timer.C:
		}
		w.add(time.Since(began))
		if op.progressed.Swap(false) {
			w = wait{}
		}
		if v.givesUp(op, w, deadline) {
			return fmt.Errorf("%s: %w", v.path, ErrOverdue)
		}
		timer.Reset(step)
	}
}

// wait is the time for which a caller has waited while the process had CPU.
type wait struct {
	total  time.Duration
	latest time.Duration // since the process last lacked CPU
}

// add counts a step that has taken the given time.
func (w *wait) add(took time.Duration) {
	if took > stepMax {
		w.latest = 0
		return
	}
	w.total += step
	w.latest += step
}

// givesUp marks op as overdue if it is still running, and its caller should wait no longer.
func (v *Volume) givesUp(op *operation, w wait, deadline time.Duration) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	select {
	case <-op.done:
		return false
	default:
	}
	if w.latest >= noticeable {
		v.slowAt = time.Now()
	}
	if w.total < deadline && v.overdue == 0 {
		return false
	}
	op.overdue = true
	v.overdue++
	v.changed.Broadcast()
	return true
}
