// Package accesslog writes one line of JSON for each request that a frontend (an HTTP listener or
// the Envoy service) admits or refuses.
//
// A request handler copies its [Entry] into a bounded batch (batch.go), and never blocks on the
// output: if the batch is full, the entry is dropped and counted. One goroutine formats the batch
// (line.go), writes it, and reopens the file after a rotation (output.go).
//
// A flood must not fill the disk. So a log of refusals has a maximum rate (sample.go), and no log
// uses the last part of its disk (output.go).
//
// A Log is safe for concurrent use. Its goroutine starts when logging is first enabled, and ends
// with Close.
package accesslog

import (
	"bytes"
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/volume"
)

// Requests selects which requests are logged.
type Requests int32

// The values of Requests.
const (
	None Requests = iota
	Refusals
	All
)

const (
	pendingMax   = 4 << 20                // about 12,000 entries; the writer may hold a second batch of this size
	batchBytes   = 256 << 10              // halves the cost per line, compared with batches of 64 KiB
	batchTime    = 100 * time.Millisecond // how long the writer waits for a batch to fill
	closeTimeout = time.Second            // how long Close waits for the last batch to be written
	warnEvery    = time.Minute
	stuckAfter   = 10 * time.Second // how long the writer may take for a batch
)

// Config holds the settings that cannot change while a node runs.
type Config struct {
	Node string
	// TenantID maps a tenant's name to the ID that the node's other outputs use.
	TenantID func(name string) uint64
	// Names enables logging of tenant names, which may be API keys.
	Names bool
	// Log receives warnings about dropped lines.
	Log *slog.Logger
}

// Log is a node's access log. It is initially disabled, and a nil Log is always disabled.
type Log struct {
	cfg              Config
	requests         atomic.Int32
	written, dropped atomic.Int64
	omitted          atomic.Int64
	flushing         atomic.Pointer[time.Time] // when the writer began its batch; nil while it has none

	wake       chan struct{} // signaled when a batch gets its first entry, and when it is full
	stop, done chan struct{}

	mu      sync.Mutex
	pending batch
	sampler sampler
	summary *time.Timer // nil unless omitted refusals await their summary
	path    string      // path of the most recently configured output
	next    *output     // a new output that the writer goroutine has not picked up yet
	started bool
	closed  bool
}

// New returns a disabled log.
func New(cfg Config) *Log {
	return &Log{cfg: cfg, wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
}

// Prepare opens the file at path, or standard output for "", without switching to it yet. The
// caller must call either commit or discard before the next Prepare.
func (l *Log) Prepare(requests Requests, path string) (commit, discard func(), err error) {
	l.mu.Lock()
	same := l.On() && l.path == path
	l.mu.Unlock()
	if same || requests == None {
		return func() { l.requests.Store(int32(requests)) }, func() {}, nil
	}
	// The caller may hold locks that the main loop needs. If the file opens too late, the garbage
	// collector closes it.
	var out *output
	err = volume.New(path, nil).Lane(volume.Prompt).Do(func() (err error) {
		out, err = open(path)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	return func() { l.use(out); l.requests.Store(int32(requests)) }, out.close, nil
}

func (l *Log) use(out *output) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next.close() // close an earlier new output that the writer has not picked up
	l.next, l.path = out, out.path
	if !l.started {
		l.started = true
		go l.run()
	}
}

// SetRefusalRate limits a log of [Refusals] to perSecond lines for each listener, cause and class. 0 means
// no limit.
func (l *Log) SetRefusalRate(perSecond int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sampler.interval = 0
	if perSecond > 0 {
		l.sampler.interval = time.Second / time.Duration(perSecond)
	}
}

// On reports whether any request is logged.
func (l *Log) On() bool { return l != nil && Requests(l.requests.Load()) != None }

// longWait is the wait beyond which an admitted request is logged with the refusals. A wait for tokens
// from peers, which is routine, is shorter.
const longWait = 1100 * time.Millisecond

// Records reports whether a request with this decision and this time in the queue is logged.
func (l *Log) Records(d Decision, waited time.Duration) bool {
	requests := Requests(l.requests.Load())
	if requests == Refusals {
		return d != Admitted || waited > longWait
	}
	return requests == All
}

// Write queues the log line for a request. It does not retain e.
func (l *Log) Write(e *Entry) {
	l.mu.Lock()
	wake := !l.omitsLocked(e) && l.queueLocked(e)
	l.mu.Unlock()
	if wake {
		l.wakeWriter()
	}
}

func (l *Log) omitsLocked(e *Entry) bool {
	if l.sampler.interval == 0 || Requests(l.requests.Load()) != Refusals || l.closed || l.sampler.keeps(time.Now(), e) {
		return false
	}
	l.omitted.Add(1)
	if l.summary == nil {
		l.summary = time.AfterFunc(summaryAfter, l.summarize)
	}
	return true
}

// queueLocked adds e to the pending batch or drops it, and reports whether the writer must be woken.
func (l *Log) queueLocked(e *Entry) (wake bool) {
	before := l.pending.size()
	if before >= pendingMax || l.closed {
		l.dropped.Add(1)
		return false
	}
	l.pending.add(e)
	return before == 0 || before < batchBytes && l.pending.size() >= batchBytes
}

func (l *Log) wakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// summarize queues the lines that count the omitted refusals.
func (l *Log) summarize() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.summary != nil {
		l.summary.Stop()
		l.summary = nil
	}
	for _, e := range l.sampler.summarize(time.Now()) {
		if l.queueLocked(&e) {
			l.wakeWriter()
		}
	}
}

// Omitted returns how many refusals got no line because of SetRefusalRate.
func (l *Log) Omitted() int64 { return l.omitted.Load() }

// Counts returns how many lines were written, and how many were lost.
func (l *Log) Counts() (written, dropped int64) { return l.written.Load(), l.dropped.Load() }

// Stuck reports whether the output has been blocking the writer for several seconds.
func (l *Log) Stuck() bool {
	if l == nil {
		return false
	}
	since := l.flushing.Load()
	return since != nil && time.Since(*since) >= stuckAfter
}

// Close writes the pending entries. It gives up after closeTimeout if the output is blocked.
func (l *Log) Close() {
	l.summarize()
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
	reported int64 // how many dropped lines have been warned about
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

// await waits for a wake signal or for the timer. It returns false when the log is closed.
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
	w.flushing.Store(new(time.Now()))
	defer w.flushing.Store(nil)
	w.batch.reset()
	w.mu.Lock()
	next := w.next
	w.batch, w.pending = w.pending, w.batch
	w.next = nil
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

// write writes the formatted lines to the output, and counts them as written or dropped.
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
