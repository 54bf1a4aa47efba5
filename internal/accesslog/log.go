// Package accesslog writes a line of JSON for each request that a door decides.
//
// A request copies its entry to a bounded batch (batch.go). It never waits for the disk or for
// a reader: an entry that finds no room is dropped and counted. One goroutine formats the batch
// (line.go), writes it, and follows the file through rotations (output.go).
//
// A Log is safe for concurrent use. Its goroutine begins when it is first turned on, and ends
// with Close.
package accesslog

import (
	"bytes"
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Requests says which requests are logged.
type Requests int32

// The choices.
const (
	None Requests = iota
	Refusals
	All
)

const (
	pendingMax   = 4 << 20                // about 12,000 entries; as much again is being written
	batchBytes   = 256 << 10              // a line costs half as much to write as in batches of 64 KiB
	batchTime    = 100 * time.Millisecond // how long a smaller batch waits for more
	closeTimeout = time.Second            // for the last batch
	warnEvery    = time.Minute
)

// Config is what does not change while a node runs.
type Config struct {
	Node string
	// TenantID returns the id by which the node shows a tenant everywhere else.
	TenantID func(name string) uint64
	// Names adds the tenants' names, which may be API keys.
	Names bool
	// Log hears of lines that are lost.
	Log *slog.Logger
}

// Log is a node's access log. It begins with None. A nil Log stays so.
type Log struct {
	cfg              Config
	requests         atomic.Int32
	written, dropped atomic.Int64

	wake       chan struct{} // the first line of a batch is there, or the batch is full
	stop, done chan struct{}

	mu      sync.Mutex
	pending batch
	path    string  // of the newest output
	next    *output // until the writer takes it
	started bool
	closed  bool
}

// New returns a log that is off.
func New(cfg Config) *Log {
	return &Log{cfg: cfg, wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
}

// Prepare opens a file, or with "" the standard output, and changes nothing. Either commit or
// discard must follow, before the next Prepare.
func (l *Log) Prepare(requests Requests, path string) (commit, discard func(), err error) {
	l.mu.Lock()
	same := l.On() && l.path == path
	l.mu.Unlock()
	if same || requests == None {
		return func() { l.requests.Store(int32(requests)) }, func() {}, nil
	}
	out, err := open(path)
	if err != nil {
		return nil, nil, err
	}
	return func() { l.use(out); l.requests.Store(int32(requests)) }, out.close, nil
}

func (l *Log) use(out *output) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next.close() // it never got a line
	l.next, l.path = out, out.path
	if !l.started {
		l.started = true
		go l.run()
	}
}

// On reports whether any request is logged.
func (l *Log) On() bool { return l != nil && Requests(l.requests.Load()) != None }

// Records reports whether requests with this decision are logged.
func (l *Log) Records(d Decision) bool {
	requests := Requests(l.requests.Load())
	return requests == All || requests == Refusals && d != Admitted
}

// Write adds the line of a request. It keeps nothing of e.
func (l *Log) Write(e *Entry) {
	l.mu.Lock()
	before := l.pending.size()
	fits := before < pendingMax && !l.closed
	if fits {
		l.pending.add(e)
	}
	after := l.pending.size()
	l.mu.Unlock()
	switch {
	case !fits:
		l.dropped.Add(1)
	case before == 0 || before < batchBytes && after >= batchBytes:
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
}

// Counts returns how many lines were written, and how many were lost.
func (l *Log) Counts() (written, dropped int64) { return l.written.Load(), l.dropped.Load() }

// Close writes what is pending. It does not wait long for an output that takes nothing.
func (l *Log) Close() {
	l.mu.Lock()
	running := l.started && !l.closed
	l.closed = true
	l.mu.Unlock()
	if !running {
		return
	}
	close(l.stop)
	select {
	case <-l.done:
	case <-time.After(closeTimeout):
	}
}

// writer is the state of the log's goroutine.
type writer struct {
	*Log
	out      *output
	batch    batch
	lines    []byte
	reported int64 // of the dropped lines
	warned   time.Time
}

func (l *Log) run() {
	defer close(l.done)
	w := writer{Log: l}
	defer func() {
		w.flush()
		w.out.close()
	}()
	for l.await(nil) && (l.full() || l.await(time.After(batchTime))) {
		w.flush()
	}
}

// await waits for a line or for the timer, and returns false at Close.
func (l *Log) await(timer <-chan time.Time) bool {
	select {
	case <-l.stop:
		return false
	case <-l.wake:
	case <-timer:
	}
	return true
}

func (l *Log) full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pending.size() >= batchBytes
}

func (w *writer) flush() {
	w.batch.reset()
	w.mu.Lock()
	next := w.next
	w.batch, w.pending, w.next = w.pending, w.batch, nil
	w.mu.Unlock()
	if next != nil {
		w.out.close()
		w.out = next
	}
	if w.batch.size() == 0 {
		return
	}
	if err := w.out.reopenIfRotated(); err != nil {
		w.warn("access_log.file was rotated and cannot be opened again; the old file gets the lines", "err", err)
	}
	var err error
	for e := range w.batch.entries() {
		if w.lines = e.appendLine(w.lines, &w.cfg); len(w.lines) >= batchBytes {
			err = cmp.Or(w.write(), err)
		}
	}
	err = cmp.Or(w.write(), err)
	dropped := w.dropped.Load()
	if dropped == w.reported {
		return
	}
	why := "its output does not keep up"
	if err != nil {
		why = err.Error()
	}
	if w.warn("the access log has dropped lines", "lines", dropped-w.reported, "why", why) {
		w.reported = dropped
	}
}

// write passes on the lines that are formatted.
func (w *writer) write() error {
	n, err := w.out.write(w.lines)
	w.written.Add(lines(w.lines[:n]))
	w.dropped.Add(lines(w.lines[n:]))
	w.lines = w.lines[:0]
	return err
}

func lines(p []byte) int64 { return int64(bytes.Count(p, []byte{'\n'})) }

func (w *writer) warn(msg string, args ...any) (logged bool) {
	if !w.warned.IsZero() && time.Since(w.warned) < warnEvery {
		return false
	}
	w.warned = time.Now()
	w.cfg.Log.Warn(msg, args...)
	return true
}
